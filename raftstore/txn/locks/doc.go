// Package locks shows a replica's open transactions to everybody outside its apply loop, and lets
// requests wait for their locks.
//
// It decides nothing. Whether a write meets a lock is decided when the write is applied (package
// state); a [Table] only says when to try again. Linearizable reads do rely on it:
//
//   - A lock is in the table before the state that has it is published, and leaves only after the
//     state without it is. So a read that finds no writer on its key, or has waited for those that it
//     found, misses no transaction that committed before the read began.
//   - A lock that leaves with its slot, or with the whole state, has not been resolved. Its waiters
//     are told [ErrMoved] and must look again.
//
// # The queue
//
// On the leader, writes and prepares wait for their [Turn]. The queue only delays proposals, so safety
// never depends on it, and it is not replicated. docs/design/transactions.md has the reasons for its rules.
//
//   - TX9: a prepare does not overtake an earlier waiter with which it conflicts. A write that takes
//     no lock goes as soon as its keys are free. A request that is told to retry keeps its place.
//   - TX10: a transaction may ask to keep its keys reserved if a compare fails. That lasts at most
//     [MaxReservation], and leaves other requests at least half of the time. Only a node can renew it,
//     for a command that is still running. Other requests can then get less than half (docs/design/scripts.md).
//
// # Goroutines and locks
//
// The package starts no goroutine except for timers. Waiters are called from the apply loop, a timer or
// the request before them, with no mutex held. A table's mutex is taken before its [Monitor]'s.
package locks
