// Package feature decides what each cluster version enables. The checks and refusals of nodes and clients,
// the output of kvctl cluster upgrade and the list in docs/reference/versions.md all come from its table.
//
// To add a feature, add a row with its cluster version to table.go, and regenerate the manual:
//
//	go test ./internal/feature -update
package feature
