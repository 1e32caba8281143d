// Package ledger decides what became of each acknowledged job of a queue.
//
// That a job never ran does not show that the store lost it. BRPOP removes a job permanently, so it also
// disappears if the reply is lost or the worker drops it. A Balancer between the application and the
// store therefore records every BRPOP and its reply in a Ledger.
//
// The jobs must be named by Name and enqueued on one list in the order of their numbers, each after
// the previous one was acknowledged.
package ledger
