// Package etcd is the port that speaks etcd's protocol. ADR 0132 has the design.
package etcd
