// Package redisports tests the Redis, Redis Cluster and Sentinel ports.
//
// The tests run real nodes in one process and in virtual time; see package nodetest.
package redisports
