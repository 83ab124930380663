module github.com/redlatch/redlatch/contrib/gocronlock

go 1.27.0

require (
	github.com/go-co-op/gocron/v2 v2.23.2
	github.com/google/uuid v1.6.0
	github.com/redlatch/redlatch v0.0.0
	github.com/redlatch/redlatch/redlatchtest v0.0.0
)

require (
	github.com/alicebob/miniredis/v2 v2.41.0 // indirect
	github.com/jonboulle/clockwork v0.5.0 // indirect
	github.com/robfig/cron/v3 v3.0.1 // indirect
	github.com/yuin/gopher-lua v1.1.2 // indirect
)

replace (
	github.com/redlatch/redlatch => ../..
	github.com/redlatch/redlatch/redlatchtest => ../../redlatchtest
)
