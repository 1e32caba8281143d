// Package readthrough puts a Ringfort cluster in front of a slow origin, such as a database.
//
//	users, err := readthrough.New(c, readthrough.Config[User]{Prefix: "users/", TTL: time.Hour, Load: queryUser})
//	…
//	user, err := users.Get(ctx, "42")  // memory, then the cluster, then queryUser
//	…
//	err = users.Invalidate(ctx, "42") // after the database has committed a change
//
// The memory is the client's cache. Open the client with [client.WithCache], and either lease the prefix
// with [client.WithLeases] or set [Config.MaxStale].
//
// # Guarantees
//
//   - RT1: while the cluster is available, one caller in all processes loads a missing key, and its
//     result releases the others. If it dies or hangs, another takes over.
//   - RT2: a load that began before an invalidation is never stored after it.
//   - RT3: a Get that begins after an invalidation has returned never gets the result of a load that
//     began before it, unless MaxStale allows that.
//   - RT4: no caller starves if loads keep failing or keep being invalidated. After waiting for three of
//     them, it calls the loader itself.
//   - RT5: loaders may read any cache with their context, and do not deadlock. A read whose wait would
//     deadlock loads its key again, despite RT1, and so does that of a batch behind a chain of waits.
//     A key that needs itself fails with [ErrCycle].
//   - RT6: [Config.StaleIfError] never serves a value that was invalidated before its load failed, or
//     before the read began.
//   - RT7: under overload, the loader works for callers that can still use its results.
//   - RT8: a value, an absence or an error means the same from Load and from LoadMany. A key that hangs
//     or panics is separated from the other keys of its batch.
//   - RT9: an expired value is served only if its load has failed or is still running. Without room in
//     the cluster, callers get the loader's results, and each process loads for itself despite RT1.
//
// # How it works
//
// A loader first writes a claim into the missing key, and replaces only that claim with its result.
// Deleting the key, through any client, therefore invalidates both a value and a load in progress.
// docs/design/caches.md has the reasons.
package readthrough
