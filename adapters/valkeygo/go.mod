module github.com/redlatch/redlatch/adapters/valkeygo

go 1.27.0

require (
	github.com/redlatch/redlatch v0.0.0
	github.com/valkey-io/valkey-go v1.0.81
)

require golang.org/x/sys v0.51.0 // indirect

replace github.com/redlatch/redlatch => ../..
