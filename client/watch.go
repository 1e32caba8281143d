package client

import (
	"context"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/ringfort/ringfort/shardmap"
)

// Watch returns an iterator over changes to the selected keys:
//
//	for ch, err := range c.Watch(ctx, client.Prefix("job/"), client.FromNow()) { … }
//
// The changes of one shard arrive in version order. No change is skipped or repeated, and
// changes with the same version arrive together. Changes in different shards are not
// ordered. If a stream breaks or is silent for several seconds, the watch resumes after the
// last change, on the same or another replica.
//
// An error ends the iteration. The [Changes] value that accompanies it contains only a
// Token, from which another watch can resume. [ErrCompacted] means that no replica retains
// the changes after that position; see [WithResync]. [ErrUnavailable] means that a shard
// was unreachable or had no quorum for one minute.
//
// [ErrWrongType] means that a change or a [Reset] involved a [Collection], which has no value.
// The watch first delivers the other keys of that notification, with the previous token. The token
// of the error resumes after the collection. Use [AnyType] to receive collections instead.
//
// All watches of a client share one stream per node, and a slow loop does not delay the others.
// The client buffers up to about 28 MiB for it, and 256 MiB for all watches. When the buffer is
// full, the watch pauses, and later resumes if the changes are still retained. The watch runs
// until ctx is done; the client's timeout does not apply.
func (c *Client) Watch(ctx context.Context, keys Keys, opts ...WatchOption) iter.Seq2[Changes, error] {
	return c.WatchMany(ctx, []Keys{keys}, opts...)
}

// WatchMany is like [Client.Watch] for the union of up to [MaxWatchSelections] selections,
// which may overlap. They share one order and one token, and the changes that a transaction makes
// in one slot arrive together even if they belong to different selections. With [WithResync], each
// selection gets a [Reset] of its own, except that those whose ranges overlap share one. The token
// advances with the last of them.
func (c *Client) WatchMany(ctx context.Context, keys []Keys, opts ...WatchOption) iter.Seq2[Changes, error] {
	keys = slices.Clone(keys)
	return func(yield func(Changes, error) bool) {
		ctx, t := c.trace(ctx, verbWatch, 0)
		var err error
		defer func() { t.endStream(0, err) }()
		w, err := c.newWatch(ctx, keys, opts)
		var from Token
		if err == nil {
			from = w.start
			err = w.findBounds(ctx, yield)
		}
		if err == errStop {
			err = nil
			return
		}
		if err != nil {
			yield(Changes{Token: from}, err)
			return
		}
		w.open(ctx)
		defer w.end()
		if err = w.loop(yield); err == errStop {
			err = nil
			return
		}
		yield(Changes{Token: w.end()}, err)
	}
}

// WatchOption configures a Watch.
type WatchOption interface{ watch(c *watchConfig) }

type watchConfig struct {
	params
	start     Token
	started   bool // From was given
	now       bool // FromNow was given
	resync    bool
	progress  bool
	stalls    bool
	patches   bool
	flushes   bool
	types     []EventType   // nil: all
	heartbeat time.Duration // of ProgressEvery

	since          *time.Time
	previousValues bool
	untilNow       bool
	maxBacklog     *int64
	barrier        *Barrier

	progressAtBarrier bool // see clienthooks.WithProgressAtBarrier
}

// check returns what is wrong with the options, or "".
func (c *watchConfig) check() string {
	switch {
	case c.started && c.now:
		c.reject("From and FromNow are mutually exclusive")
	case c.since != nil && (c.started || c.now):
		c.reject("Since cannot be combined with From or FromNow")
	case c.previousValues && c.keysOnly:
		c.reject("WithPreviousValues and KeysOnly (previous and keys_only in HTTP) are mutually exclusive")
	case !c.anyType() && slices.Contains(c.types, EventCollection):
		c.reject("events of collections require the option AnyType (any_type in HTTP)")
	case c.progress && c.heartbeat > 0:
		c.reject("WithProgress and ProgressEvery are mutually exclusive")
	}
	return c.params.check(verbWatch)
}

// progressInterval returns how often the watch reports progress, or 0 for never.
func (c *watchConfig) progressInterval() time.Duration {
	if c.progress {
		return time.Second
	}
	return c.heartbeat
}

func (c *watchConfig) wants(t EventType) bool { return c.types == nil || slices.Contains(c.types, t) }

type watchOption func(c *watchConfig)

func (o watchOption) watch(c *watchConfig) { o(c) }

// From starts a watch at the first change after t, which must come from a scan or an
// earlier watch. The token must belong to this cluster and cover every slot that the
// watched keys can be in. Otherwise the watch fails with [ErrBadToken].
func From(t Token) WatchOption {
	return watchOption(func(c *watchConfig) { c.start, c.started = t.flat(), true })
}

// FromNow, the default, starts a watch at the first change after all writes that were
// acknowledged when the watch was established. Once the watch is established on all shards,
// it delivers one [Progress], even without [WithProgress].
func FromNow() WatchOption { return watchOption(func(c *watchConfig) { c.now = true }) }

// WithResync makes a watch recover from compaction instead of failing with [ErrCompacted].
// The watch scans the keys whose changes were lost, delivers them as a [Reset], and
// continues from that snapshot without a gap. It does the same when it is far behind; see
// [MaxBacklog].
//
// If the loop takes 30 seconds between two parts of a Reset, the scan is interrupted. If
// keys have changed in the meantime, the Reset starts again.
func WithResync() WatchOption { return watchOption(func(c *watchConfig) { c.resync = true }) }

// WithProgress makes a watch deliver [Progress] about once per second for each shard that
// has received writes, so that the token advances even if no watched key changes. A shard
// without writes sends no Progress, and the last token remains valid.
func WithProgress() WatchOption { return watchOption(func(c *watchConfig) { c.progress = true }) }

// ProgressEvery makes a watch deliver one [Progress] at each interval d, which must be at least a
// second. It has the newest token for all shards and the Version 0, and arrives even if the token
// has not changed. With many shards, this is much cheaper than [WithProgress].
func ProgressEvery(d time.Duration) WatchOption {
	return watchOption(func(c *watchConfig) {
		if c.heartbeat = d; d < time.Second {
			c.reject("ProgressEvery requires at least a second, not %v", d)
		}
	})
}

// WithStalls makes a watch report interruptions. It delivers [Stalled] after a shard has
// been unavailable for three to eight seconds, for example because it has no leader, and
// [Resumed] when the shard is available again. Each is delivered once per interruption, or
// once per part if the shard splits in the meantime. An interruption that ends before the
// loop asks for the next value is not reported.
//
// Without WithStalls, an unavailable shard delivers nothing until the watch fails with
// [ErrUnavailable] after one minute.
func WithStalls() WatchOption { return watchOption(func(c *watchConfig) { c.stalls = true }) }

// WithPreviousValues makes events say what their keys held before; see [Event.Previous]. The cluster
// records that only under the prefixes in its setting previous-values.
func WithPreviousValues() WatchOption {
	return watchOption(func(c *watchConfig) { c.previousValues = true })
}

// OnlyEvents makes a watch deliver only events of the given types, of which there must be at
// least one. It does not affect a [Reset]. If the option is repeated, the types add up.
func OnlyEvents(types ...EventType) WatchOption {
	types = slices.Clone(types)
	return watchOption(func(c *watchConfig) {
		if len(types) == 0 {
			c.reject("OnlyEvents requires at least one type of event")
		}
		for _, t := range types {
			if t < EventPut || t > EventCollection {
				c.reject("OnlyEvents: %d is not a type of event", t)
			} else if !slices.Contains(c.types, t) {
				c.types = append(c.types, t)
			}
		}
	})
}

// ChangesKind identifies what a [Changes] value contains.
type ChangesKind uint8

const (
	// ChangeSet carries all changes of one version, so the changes that a transaction makes
	// in one slot arrive together.
	ChangeSet ChangesKind = iota + 1
	// Progress carries only a newer Token.
	Progress
	// Reset carries the current contents in place of changes that were lost to compaction.
	// It arrives in one or more parts. On the First part, discard every key for which
	// Covers is true. Then add the Items of each part.
	Reset
	// Stalled reports that a shard has been unavailable for several seconds, with the cause
	// in Err. The watch keeps retrying. It is delivered only with WithStalls.
	Stalled
	// Resumed reports that a stalled shard is available again. Its changes continue without a gap
	// or, under WithResync, with a Reset. The watch may still be behind; see Barrier.
	Resumed
)

var changesKindNames = [...]string{"unknown", "changes", "progress", "reset", "stalled", "resumed"}

// String returns "changes", "progress", "reset", "stalled", "resumed" or "unknown".
func (k ChangesKind) String() string {
	if int(k) < len(changesKindNames) {
		return changesKindNames[k]
	}
	return changesKindNames[0]
}

// Changes is one notification from a watch.
type Changes struct {
	Kind ChangesKind
	// Version is the shard version of the changes, of the progress notification, or of the
	// snapshot of a Reset. Versions from different shards are not comparable.
	Version uint64
	Events  []Event // ChangeSet: the changes, in the order in which they were applied
	Items   []Item  // Reset: the keys that currently exist
	// TxnID and TxnSlots are set if the Events belong to a transaction that wrote more than
	// one slot. Its changes may arrive in several ChangeSets with the same TxnID and different
	// versions. TxnSlots counts the slots that it wrote, including those that are not watched.
	TxnID    [16]byte
	TxnSlots int
	// First and Last mark the first and last parts of a Reset. If a new First arrives for
	// the same keys before Last, the Reset has restarted because its scan was interrupted
	// and the data has changed.
	First, Last bool
	// Err is the cause of Stalled, as an *Error that identifies the shard. It is nil for
	// all other kinds.
	Err error
	// Shard is the ID of the shard that Stalled or Resumed is about, or 0 if it is unknown.
	Shard uint64
	// Token is the position after this notification and all earlier ones. Pass it to From
	// to resume in another watch. During a Reset it remains at the position before the
	// Reset until the last part, and is valid only if the application still has the state
	// that it had at that position. It is zero until a FromNow watch is established.
	Token Token

	arc  shardmap.Arc
	keys *keyRange // of a Reset, if the watch has several ranges
}

// Covers reports whether key is in the slot range that this notification is about. For a
// [Reset], it tells you whether to discard your copy of the key. It does not check whether
// the key is among the watched keys, except that a Reset of [Client.WatchMany] covers only
// its own range.
func (c *Changes) Covers(key string) bool {
	return c.arc.Contains(shardmap.SlotOf([]byte(key))) && (c.keys == nil || c.keys.contains(key))
}

// Slots returns the slot range that this notification is about. Use it to pair [Stalled] with
// [Resumed]: the shard may split or merge in between, but every stalled slot is resumed.
func (c *Changes) Slots() shardmap.Arc { return c.arc }

// EventType identifies what happened to a key.
type EventType uint8

// These are the types of event.
const (
	EventPut        EventType = iota + 1 // the key was written
	EventDelete                          // the key was deleted, whether or not it existed
	EventExpire                          // the key expired
	EventDeadline                        // the TTL was changed or removed; the value is unchanged
	EventCollection                      // a collection was created or changed; see AnyType
)

// eventFlush is collectionclient.EventFlush, which applications never get.
const eventFlush = EventCollection + 1

var eventNames = [...]string{"unknown", "put", "delete", "expire", "deadline", "collection"}

// String returns "put", "delete", "expire", "deadline", "collection" or "unknown".
func (t EventType) String() string {
	if int(t) < len(eventNames) {
		return eventNames[t]
	}
	return eventNames[0]
}

// ParseEventTypes parses a comma-separated list of the names that [EventType.String] returns. It
// fails with [ErrInvalid] if a name is empty or unknown.
func ParseEventTypes(list string) (types []EventType, _ error) {
	for name := range strings.SplitSeq(list, ",") {
		i := slices.Index(eventNames[:], name)
		if i < int(EventPut) {
			return nil, invalid(verbWatch.String(), "", "%s is not one of put, delete, expire, deadline and collection", quoteKey(name))
		}
		types = append(types, EventType(i))
	}
	return types, nil
}

// Event describes the effect of one write on one key.
type Event struct {
	Type    EventType
	Key     string
	Value   []byte    // EventPut: the new value
	Expires time.Time // EventPut, EventDeadline, EventCollection: expiration time in shard time, or zero
	// Ephemeral is set in an EventPut or EventDeadline if the key is ephemeral.
	Ephemeral bool
	// CollectionType is the Type of the Collection that was created or changed, if any.
	CollectionType string
	// Previous is what the key held before. It is nil if the key was absent, or if PreviousKnown is false.
	Previous *Item
	// PreviousKnown reports that the watch has WithPreviousValues, and that the cluster has recorded the
	// previous state. It does not record collections, or more than 8 MiB for writes that commit together.
	PreviousKnown bool
}
