// Package readthrough puts a Ringfort cluster in front of a slow origin, such as a database.
//
//	users, err := readthrough.NewOf(c, readthrough.ConfigOf[int64, User]{Prefix: "users/", TTL: time.Hour, Load: queryUser})
//	…
//	user, err := users.Get(ctx, 42) // memory, then the cluster, then queryUser
//	…
//	err = users.Change(ctx, []int64{42}, func(ctx context.Context) error {
//		_, err := db.ExecContext(ctx, "UPDATE users SET name = $1 WHERE id = 42", name)
//		return err
//	})
//
// [New], [Config] and [Cache] are the same for keys that are strings.
//
// The memory is the client's cache. Open the client with [client.WithCache], and either lease the prefix
// with [client.WithLeases] or set [ConfigOf.MaxStale].
//
// # Guarantees
//
//   - RT1: while the cluster is available, one caller in all processes loads a missing key, and its
//     result releases the others. If it dies or hangs, another takes over.
//   - RT2: a load that began before an invalidation is never stored after it.
//   - RT3: a Get that begins after an invalidation has returned never gets the result of a load that
//     began before it, unless MaxStale allows that. Only an error can be older, by FailurePause.
//   - RT4: no caller starves if loads keep failing or keep being invalidated. After waiting for three of
//     them, it calls the loader itself.
//   - RT5: loaders may read any cache with their context, and do not deadlock. A read whose wait would
//     deadlock loads its key again, despite RT1, and so does that of a batch behind a chain of waits.
//     A key that needs itself fails with [ErrCycle].
//   - RT6: [ConfigOf.StaleIfError] never serves a value that was invalidated before its load failed, or
//     before the read began.
//   - RT7: under overload, the loader works for callers that can still use its results.
//   - RT8: a value, an absence or an error means the same from Load and from LoadMany. A key that hangs
//     or panics is separated from the other keys of its batch.
//   - RT9: an expired value is served only if its load has failed or is still running. Without room in
//     the cluster, callers get the loader's results, and each process loads for itself despite RT1.
//   - RT10: a Get that begins after Change has returned nil never gets a value that it has replaced, unless
//     MaxStale allows that. The same holds for a change that fails after its commit, short of [ErrUnconfirmed].
//   - RT11: whatever happens to its writer, a commit within [InDoubtPeriod] of the writer's last request is
//     seen by every Get that begins InDoubtTTL and MaxStale after it, unless somebody deletes the key's mark.
//   - RT12: a value is never read as another type or Version than it was stored with.
//   - RT13: no caller gets the error of another caller's key, and no load gets a caller's context values
//     unless LoadContext copies them.
//
// # How it works
//
// A loader first writes a claim into the missing key, and replaces only that claim with its result.
// Deleting the key, through any client, therefore invalidates both a value and a load in progress. A
// change also leaves a mark beside the key, which limits what loaders store until the change has succeeded.
// docs/design/caches.md has the reasons.
package readthrough
