// Package keyspace selects, scans and deletes ranges of keys, and defines the flags that choose the
// consistency level of a read.
package keyspace
