module github.com/redlatch/redlatch/adapters/redigo

go 1.27.0

require (
	github.com/gomodule/redigo v1.8.9 // the oldest supported version
	github.com/redlatch/redlatch v0.0.0
)

replace github.com/redlatch/redlatch => ../..
