module github.com/redlatch/redlatch/adapters/rueidis

go 1.27.0

require (
	github.com/redis/rueidis v1.0.80
	github.com/redlatch/redlatch v0.0.0
)

require golang.org/x/sys v0.51.0 // indirect

replace github.com/redlatch/redlatch => ../..
