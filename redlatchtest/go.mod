module github.com/redlatch/redlatch/redlatchtest

go 1.27.0

require (
	github.com/alicebob/miniredis/v2 v2.41.0
	github.com/redlatch/redlatch v0.0.0
	github.com/yuin/gopher-lua v1.1.2
)

replace github.com/redlatch/redlatch => ..
