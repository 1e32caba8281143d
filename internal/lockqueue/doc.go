// Package lockqueue names the keys in which clients queue for a lock of package client/lock (docs/design/locks.md).
//
// The keys of the lock "locks/a" begin with "~lock-queue/{TAG}7:locks/a/". They are outside the lock's
// prefix, so programs that list or watch locks do not see them. TAG puts them in the lock's slot. The
// length makes the lock's key unambiguous, so that a node can give them the permissions of that key.
// Clients of different releases share these keys, so the format must not change.
package lockqueue
