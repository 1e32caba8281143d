package rangecheck

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/expiring"
	"github.com/ringfort/ringfort/internal/keyrange"
	"github.com/ringfort/ringfort/node/data/leadersearch"
	"github.com/ringfort/ringfort/node/data/turns"
	"github.com/ringfort/ringfort/node/data/watchhub"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/txn/holds"
	"github.com/ringfort/ringfort/raftstore/txn/locks"
	"github.com/ringfort/ringfort/shardmap"
)

// Verdict is the result for a range. Of several, the highest counts.
type Verdict = kvv1.CheckVerdict

// The verdicts. For an Empty condition, Unchanged means empty, and Changed means not empty.
const (
	Unchanged = kvv1.CheckVerdict_CHECK_VERDICT_UNCHANGED
	Locked    = kvv1.CheckVerdict_CHECK_VERDICT_LOCKED
	Compacted = kvv1.CheckVerdict_CHECK_VERDICT_COMPACTED
	Changed   = kvv1.CheckVerdict_CHECK_VERDICT_CHANGED
)

// Condition says that a range is empty, or else that it is unchanged since some versions.
type Condition struct {
	keyrange.Range
	Empty bool
	// Since covers all slots of the range. With Empty, only the checker sets it. Otherwise
	// Request.Shared applies if there are none.
	Since []replica.ArcVersion
	// FirstExpirations has shard times instead of versions. The condition is false from any of them on.
	FirstExpirations []replica.ArcVersion
}

func (c *Condition) usesShared() bool { return !c.Empty && len(c.Since) == 0 }

// Request is one check.
type Request struct {
	Conditions []Condition
	// Shared is the Since of the conditions that lack one (docs/design/snapshots.md). It is sorted, and covers their slots.
	Shared []replica.ArcVersion
	// Attempt is the transaction that checks, whose own locks do not count. It is zero for a reader.
	Attempt state.AttemptID
	// LockWait is how long it may wait for the locks of transactions with higher IDs.
	LockWait time.Duration
	// FindsExpired makes an expired key a change for each condition that has no FirstExpirations (EV1).
	FindsExpired bool
	// WindowSlots asks for Result.Window, which has at least these slots.
	WindowSlots []shardmap.Arc
	// Until is the Window of an earlier check. In its slots, locks and later changes do not count.
	Until []replica.ArcVersion

	viewed     []replica.ArcVersion // of a local view whose quorums also serve the check; see CheckView
	turn       uint64               // selects one of the voters of other nodes' shards
	askLeaders bool                 // rather than the fewest nodes
}

// Result is the highest verdict of a check.
type Result struct {
	Verdict      Verdict
	Condition    int                  // the index of one with that verdict
	HistoryBytes int                  // read from files
	Window       []replica.ArcVersion // sorted

	checked []replica.ArcVersion // the slots that it is about, and their versions at the time
}

func (r *Result) add(other Result) {
	if other.Verdict > r.Verdict {
		r.Verdict, r.Condition = other.Verdict, other.Condition
	}
	r.HistoryBytes += other.HistoryBytes
	r.checked = append(r.checked, other.checked...)
}

// Options configure a Checker. All but History, Connect and SlowNode are required.
type Options struct {
	Self      shardmap.NodeID
	ClusterID func() string
	Map       func() *shardmap.Map
	Leaders   *leadersearch.Tracker
	// CurrentReplicas returns the local replicas that become as new as the spec asks in time.
	CurrentReplicas func(context.Context, *replica.NodeReadSpec) ([]Current, error)
	NodeView        func(context.Context, *replica.NodeReadSpec) (replica.NodeView, error)
	History         watchhub.History
	Holds           *holds.Table
	// SlowNode reports whether a node is marked as slow, or the link to it is impaired.
	SlowNode func(shardmap.NodeID) bool
	// Connect returns the connection to another node.
	Connect func(context.Context, shardmap.NodeID) (*grpc.ClientConn, error)
}

// Checker runs the checks and holds of one node. It is safe for concurrent use.
type Checker struct {
	opts       Options
	queue      turns.Queue[*holds.Request]
	usage      holds.Usage
	fileReads  chan struct{}                 // a semaphore
	verdicts   [Changed + 1]atomic.Uint64    // errors have no verdict
	turns      atomic.Uint64                 // spreads checks over the replicas
	placements atomic.Uint64                 // counts the tries to place a hold
	failed     expiring.Set[shardmap.NodeID] // they are the last choice for a check
}

// New returns a checker.
func New(opts Options) *Checker {
	return &Checker{opts: opts, fileReads: make(chan struct{}, maxFileReads)}
}

// Check evaluates conditions in all their shards. If it returns Unchanged, they all held at one moment
// during the call. HistoryBytes is set even with an error.
func (c *Checker) Check(ctx context.Context, req Request) (Result, error) {
	res, err := c.round(ctx, &req)
	isEmpty := func(cond Condition) bool { return cond.Empty }
	if err == nil && res.Verdict == Unchanged && slices.ContainsFunc(req.Conditions, isEmpty) {
		// The shards were empty at different times, between which a key could have moved.
		req.Conditions = slices.Clone(req.Conditions)
		for i := range req.Conditions {
			if !req.Conditions[i].usesShared() {
				req.Conditions[i].Since = res.checked
			}
		}
		if len(req.Shared) > 0 {
			req.Shared = sortedBySlot(res.checked)
		}
		var second Result
		second, err = c.round(ctx, &req)
		res.add(second)
	}
	if err != nil {
		res.Verdict = kvv1.CheckVerdict_CHECK_VERDICT_UNSPECIFIED
	}
	if len(req.WindowSlots) > 0 {
		res.Window = res.window()
	}
	c.verdicts[res.Verdict].Add(1)
	return res, err
}

// CheckView checks a range against a linearizable view of all its slots that was just opened here. A
// single shard has shown a quorum for that view, and need not do so again.
func (c *Checker) CheckView(ctx context.Context, keys keyrange.Range, view *replica.NodeViewInfo) (Result, error) {
	since := versionsOfParts(view, view.Versions)
	req := Request{Conditions: []Condition{{Range: keys, Since: since}}, LockWait: locks.MaxWait}
	if len(since) == 1 {
		req.viewed = since
	} else if c.isQuietAroundView(ctx, keys, view) {
		c.verdicts[Unchanged].Add(1)
		return Result{Verdict: Unchanged}, nil
	}
	return c.Check(ctx, req)
}

// isQuietAroundView reports whether a range has been unchanged since before its replicas were made current for
// the view. Their quorums then serve the check too, and the view shows the moment when it asked for them.
func (c *Checker) isQuietAroundView(ctx context.Context, keys keyrange.Range, view *replica.NodeViewInfo) bool {
	if len(view.Earlier) != len(view.Parts) {
		return false
	}
	req := &Request{Conditions: []Condition{{Range: keys, Since: versionsOfParts(view, view.Earlier)}}, viewed: versionsOfParts(view, view.Versions)}
	res, err := c.checkReplicas(ctx, req, []shardmap.Arc{keys.Slots})
	sameSlots := func(a, b replica.ArcVersion) bool { return a.Arc == b.Arc }
	return err == nil && res.Verdict == Unchanged && slices.EqualFunc(res.checked, req.viewed, sameSlots)
}

func versionsOfParts(view *replica.NodeViewInfo, versions []uint64) []replica.ArcVersion {
	all := make([]replica.ArcVersion, len(view.Parts))
	for i, part := range view.Parts {
		all[i] = replica.ArcVersion{Arc: part.Slots, Version: versions[i]}
	}
	return all
}

// Count returns how many checks have had a verdict. That of errors is zero.
func (c *Checker) Count(v Verdict) uint64 { return c.verdicts[v].Load() }
