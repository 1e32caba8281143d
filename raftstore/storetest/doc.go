// Package storetest runs clusters of stores for the tests of raftstore and its parts. The stores have
// in-memory disks and connections, and live in one bubble of testing/synctest. A test can lose or
// delay messages, stall a disk and cut the power at a failpoint.
//
// For one replica without a Store, see package grouptest.
package storetest

import _ "github.com/ringfort/ringfort/internal/testing/racebubble"
