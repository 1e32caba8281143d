// Package admin finds and calls the nodes of a cluster for kvctl. It knows nothing of commands, output
// or exit codes.
//
// A [Route] says which node gets a request, and [Call] sends one:
//
//	loads, err := admin.Call(ctx, cluster.Member().Within(timeout), admin.Conn.ShardLoads, request)
//
// Every route probes a node first. A dead endpoint thus costs only [ProbeTimeout], and cannot leave
// the outcome of a change unknown.
package admin
