// Package mirror keeps a local copy of a set of keys, such as a prefix.
//
//	m := mirror.New(c, client.Prefix("config/"))
//	defer m.Close()
//	if err := m.Wait(ctx); err != nil {
//		return err
//	}
//	item, ok := m.Get("config/log-level")
//
// A [Mirror] lists the keys and then follows them with a watch. If the watch cannot continue, because
// its history was compacted or an outage has lasted too long, the mirror lists the keys again. So it
// does if it is far behind. Reads are local, never block, and keep working during an outage.
//
// A [client.Collection] appears as an item with its type, but without a value or a count of elements.
//
// # Guarantees
//
// The copy lags behind the cluster, so it may not show a write that has just been acknowledged.
// [Mirror.Sync] waits until it does.
//
// Every [Snapshot] shows the keys as they were at one moment, on any number of shards, and no snapshot is
// older than the previous one. It has all or none of the changes that a transaction made to the mirrored
// keys, and never has a write without those that were acknowledged before that write began. A key with
// a TTL remains until its shard has removed it.
//
// If one shard has all the keys, as with a hash tag in the prefix, each change is published when it
// arrives. Otherwise the mirror holds changes back until the shards have confirmed that it lacks none,
// which takes about three round trips. If the keys keep changing meanwhile, their writers wait briefly,
// as they do for [client.Client.Scan]. [Piecewise] gives up the guarantee and avoids these costs.
//
// [Mirror.Updates] reports the differences between snapshots. It is not a log of events: a slow loop
// skips intermediate values. Use [client.Client.Watch] to see every change.
//
// # Failures
//
// [Mirror.Err] says whether the copy is stale, and why. A mirror notices an unavailable shard within
// about eight seconds. It keeps its last snapshot, and retries for as long as it takes. Afterwards it
// reports [ErrBehind] until it has caught up, as it does if changes arrive late or cannot be confirmed.
// Once it has given up a replay, it only tries to list its keys for a minute, which needs all shards.
//
// An error that retrying cannot fix, such as [client.ErrDenied] or [ErrTooLarge], stops the mirror.
// Its last snapshot remains readable, and Err, Wait and Updates return an error that matches both the
// cause and [ErrStopped].
package mirror
