package kvtest

// For those who change the package; go doc does not show it.
//
// A request passes service.go, where it may get a fault, node/data/kvserver, replica.go and the
// loop of its shard in shard.go, which applies it to the keys in store.go.
//
// What must stay true:
//
//   - P3, RS3: a request is decided about by its id, and repeated with its first answer.
//   - P6: a watch skips, repeats and reorders nothing.
//   - Answers leave after their changes can be watched and read.
//   - A linearizable read waits for the transactions that may write its keys, and a locked key
//     expires only after its lock has ended.
//   - Nothing here reaches Raft or Pebble: who imports the package would have to build them.
//
// Each shard has one loop, which alone touches its state. An operation that gets a fault has a
// goroutine of its own, and so has the recovery of transactions. The end of the test waits for
// all. The mutexes are leaves.
