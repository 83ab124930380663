// Package servers tests what a simulated server cannot show: how the locks behave on real Redis
// deployments, through real clients with their default options, when servers and processes fail. The
// tests of a moved address and of most failovers use the settings of the documentation's examples.
//
// Each test starts its own servers with package redistest, and is skipped if none can be started. The
// tests mostly wait, so they run in parallel. They assert only generous bounds on time.
package servers
