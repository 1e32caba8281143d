// Package namespace implements kvctl namespace, which manages the stores that etcd clients use.
package namespace
