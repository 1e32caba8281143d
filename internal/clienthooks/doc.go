// Package clienthooks gives Ringfort's own programs those features of package client that are not part
// of its API. The client sets the variables when it is initialized. Their results are untyped, because
// this package cannot import it; package collectionclient adds the types.
package clienthooks

import (
	"context"
	"time"

	"github.com/ringfort/ringfort/shardmap"
)

var (
	// Position returns the client.Token from which a watch delivers the changes after these versions.
	Position func(cluster string, versions map[shardmap.Arc]uint64) any
	// IsPosition reports whether a client.Token comes from a scan or a watch, and not from a session.
	IsPosition func(token any) bool
	// PlainPosition returns the text of a client.Token without its snapshots, which every release can parse.
	PlainPosition func(token any) string
	// ExpiredBy returns the shard time by which the scan of a client.Token has hidden expired keys, or 0. The
	// token's text lacks it, so WithExpiredBy puts it back.
	ExpiredBy     func(token any) uint64
	WithExpiredBy func(token any, time uint64) any
	// FirstExpirations returns those that the scan of a client.Token has seen, as a []*kvv1.ArcVersion.
	FirstExpirations func(token any) any
	// ClusterOf returns the ID of the cluster that a client.Token belongs to.
	ClusterOf func(token any) string
	// LooksLate reports whether a version is some seconds old by the clocks that a *client.Client knows.
	LooksLate func(client any, version uint64) bool
	// ShardSlots divides all slots by their shards, as far as a *client.Client knows them once it has connected.
	ShardSlots func(ctx context.Context, client any) []shardmap.Arc
	// PutEach is a function like PutMany with one more option, or nil, for each key. Package restores has its type.
	PutEach any
	// WithExpiration returns a client.WriteOption with which a key expires at a shard time, and OpExpireAt
	// returns such a client.Op. The time may have passed.
	WithExpiration func(at time.Time) any
	OpExpireAt     func(key string, at time.Time) any
	// WithRestoreFence returns a client.Option that sends every operation with the fence of a restore's step.
	WithRestoreFence func(fence uint64) any
	// CommandOp returns a client.Op that runs an encoded command on a collection.
	CommandOp func(key string, command []byte) any
	// WithCommand returns a client.ReadOption with which a Get runs one.
	WithCommand func(command []byte) any
	// WithElements returns a client.ScanOption that asks for the pages of collections.
	WithElements func() any
	// WithSums returns a client.ScanOption that lets nodes add up the sizes of keys instead of sending them.
	WithSums func(separator string, prefixLength int, add func(name string, keys, bytes uint64)) any
	// Fenced is client.ValueIs for the guard of a lock, whose transactions share a *fence.Window.
	Fenced func(key string, value []byte, window any) any
	// WithPatches returns a client.WatchOption that asks for the changed elements of collections.
	WithPatches func() any
	// WithFlushes returns a client.WatchOption that asks for the flushes that do not name their keys.
	WithFlushes func() any

	// SlotsOf returns the slots in which some client.Keys can lie.
	SlotsOf func(keys any) shardmap.Arc
	// WithTimeout applies the timeout of a *client.Client, unless ctx has a deadline.
	WithTimeout func(ctx context.Context, client any) (context.Context, context.CancelFunc)
	// WithProgressAtBarrier returns a client.WatchOption with which the loop gets a Progress before its barrier is passed.
	WithProgressAtBarrier func() any
	// CheckUnchanged returns nil if some client.Keys are as they were at the position of a client.Token, and no
	// transaction is about to write them. Otherwise it returns client.ErrChanged, client.ErrCompacted or a failure.
	CheckUnchanged func(ctx context.Context, client, keys, position any) error
	// Hold asks the nodes to delay new writes to some client.Keys. granted is also closed if the request fails.
	Hold func(ctx context.Context, client, keys any) (granted <-chan struct{}, release func())
)

type actingUserKey struct{}

// OnBehalfOf returns a context with which a node's own client charges holds and kept snapshots to a user.
func OnBehalfOf(ctx context.Context, user string) context.Context {
	return context.WithValue(ctx, actingUserKey{}, user)
}

// ActingUser returns the user that was passed to OnBehalfOf, or "".
func ActingUser(ctx context.Context) string {
	user, _ := ctx.Value(actingUserKey{}).(string)
	return user
}

type unkeptKey struct{}

// EvenIfUnkept lets Client.Snapshot succeed if no node can keep a part of it, as on low disks. Scans and counts
// of that part then succeed for as long as their keys are unchanged.
func EvenIfUnkept(ctx context.Context) context.Context {
	return context.WithValue(ctx, unkeptKey{}, true)
}

// AcceptsUnkept reports whether ctx is from EvenIfUnkept.
func AcceptsUnkept(ctx context.Context) bool { return ctx.Value(unkeptKey{}) != nil }
