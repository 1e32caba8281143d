// Package kv serves etcd's KV service. It validates and authorizes a request, translates it for package
// mvcc, and has the caller's namespace run it. It keeps no state.
package kv
