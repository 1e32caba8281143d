// Package maintenance implements the gRPC service behind kvctl node cordon, kvctl node compact and
// kvctl debug bundle.
//
// The controller stores and enforces cordons, and the store compacts itself. This package adds the
// diagnostics: the metrics and profiles of the admin listener, for callers that can only reach the
// gRPC port. It offers no profile that could contain keys or values.
package maintenance
