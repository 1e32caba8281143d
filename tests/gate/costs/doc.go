// Package costs checks the complexity that docs/redis/costs.md states for each Redis command, and that
// deleted keys do not slow down the scans of a cluster (docs/design/storage.md).
//
// It runs the plans of the Redis port on a real state machine and Pebble, and counts records instead of
// measuring time: lookups, writes, and every record, tombstone and old version that an iterator passes.
// The table in table_test.go is the source of the page. After changing it, run
//
//	go test ./tests/gate/costs -update
package costs
