// Package namespaceadmin implements admin.v1.Namespaces, with which operators create, list, limit, remove and
// import etcd namespaces. Every node serves it, with or without the etcd port. It also does their part of a purge.
//
// There is no directory of namespaces (docs/design/namespaces.md), so a listing scans their stored keys. The gRPC server
// authorizes and audits the calls. Each call waits for the goroutines that it starts.
package namespaceadmin
