// Package etcdport tests the etcd port and its namespaces on clusters of real nodes.
package etcdport
