// Package drill rehearses disaster recovery with real processes and a real S3 server.
//
// A secure cluster with users is backed up to SeaweedFS while applications write to it. Its nodes
// are then killed and their directories deleted. A new cluster with the same CA is restored from the
// bucket, and the applications must find every record with their old token and certificate.
//
// A second drill lets the cluster back itself up. The node that does so is killed five times, and the
// store is stopped until the status warns and the alert rule fires on the scraped metrics.
//
// Run them with make drill, which needs weed and promtool on the PATH. FILE names the records to
// load, as NDJSON.
// SeaweedFS listens on loopback only and has its telemetry off.
//
// A third drill, make drill-recording, needs neither program. It records changes to a directory while
// the recording node is killed and the directory is away, and then restores random times.
package drill
