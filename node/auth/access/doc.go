// Package access says who may do what: it holds the table of users and roles, and decides
// from it without asking anybody.
//
// The table is one value in the system shard. Every node has a copy (see auth.Table)
// and gives each newer one to Gate.Offer, which compiles it. A check then is a search among the
// prefixes that the caller may read or write: below 100 ns, and without memory.
//
// # Invariants
//
//   - A1 Every gRPC method and every admin HTTP route has a right. One without is refused, and
//     fails a test.
//   - A2 Tables only rise in version, as maps do in epoch.
//   - A3 A caller's rights are those of the newest table, also on calls that began earlier.
//   - A4 Nobody is locked out for good: the user root has a certificate, no entry, and all
//     rights.
//   - A5 A disabled user can make only the calls that need no credentials. While permissions are
//     enforced, the same holds for a user who is not in the table.
//   - A6 A certificate that was issued before its user was deleted never has the permissions of a
//     later user of that name.
//   - A7 Once the cluster has an etcd namespace other than the default one, no user gains a namespace
//     that has not been named for it.
//   - A8 On a node that requires credentials, a user has only the permissions of its roles, except in
//     the mode report.
//
// # Goroutines and locks
//
// None of its own. Callers are shared by all operations of their call; Gate.mu is a leaf.
package access
