// The path is inside redlatchtest, because only such a package may import redlatchtest/internal/server.
module github.com/redlatch/redlatch/redlatchtest/simserver

go 1.27.0

require github.com/redlatch/redlatch/redlatchtest v0.0.0

require (
	github.com/alicebob/miniredis/v2 v2.41.0 // indirect
	github.com/redlatch/redlatch v0.0.0 // indirect
	github.com/yuin/gopher-lua v1.1.2 // indirect
)

replace github.com/redlatch/redlatch => ../../..

replace github.com/redlatch/redlatch/redlatchtest => ../../../redlatchtest
