// Package timelimit bounds the time of a script or transaction. The time that the cluster takes to answer its reads
// counts only toward a much higher limit, so that a slow or distant cluster works off a backlog slowly
// instead of never (docs/design/scripts.md).
package timelimit
