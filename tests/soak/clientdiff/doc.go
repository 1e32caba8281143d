// Package clientdiff tests that the Go client finishes whatever that of the last release finishes,
// with an equivalent result.
//
// Its test copies the candidate's source into a temporary directory. There it adds the released client
// from the Git history under another import path, together with a copy of package program that imports
// it. It then runs package compare in that tree, so both clients meet the candidate's nodes in virtual
// time. Package plan draws what they do. The test runs only with -clientdiff.n.
//
//	make client-diff                    # new draws against the working tree
//	make client-diff N=1 SEED=62        # repeat one draw
//	make client-diff CANDIDATE=HEAD~1   # test the client and the nodes of a commit
//
// # When a draw fails
//
//   - The released client finishes, and the candidate does not. A scan of changing keys may fail if its
//     node is killed, hangs, or stalls for longer than the client timeout. The error must then name Piecewise.
//   - Their results differ in keys, sizes, flags or the outcomes of comparisons. Versions, times and the
//     values of busy keys are not compared.
//   - The candidate returns a wrong key or value, an expired key, or a read that shows no single moment
//     during the call.
//
// # What it misses
//
// A seed does not fix the order of goroutines, so the draws avoid calls whose success depends on luck. The
// released client gets half the time, and a fault strikes only after the program has rested. The test
// therefore misses a call that has become less than twice as slow, and a fault in the first moments of a
// scan. It also misses a change in the nodes that makes both clients fail, and it runs no released nodes,
// watches, locks or caches. Both clients use the candidate's generated protobuf code.
package clientdiff
