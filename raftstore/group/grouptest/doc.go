// Package grouptest runs one replica on an in-memory disk, without a Store, peers or any service. Tests
// of a part or a service build their subject on it, and drive its periodic work themselves.
package grouptest
