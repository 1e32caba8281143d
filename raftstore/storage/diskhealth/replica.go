package diskhealth

import (
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// ReplicaEnv is a replica as the detector sees it.
type ReplicaEnv struct {
	Shard    shardmap.ShardID
	Progress func() Progress
	// StepDown ends the leadership, if there is one, and reports whether another voter was asked to take it.
	StepDown    func(transfer bool) (asked bool)
	SetSendMode func(transport.SendMode)
}

// Progress is the current position of a replica.
type Progress struct {
	Record             shardmap.Record
	HandedOver, Commit uint64 // by Raft
	Applied            uint64 // by the state machine
	Ready              bool   // it leads and may serve
	HearsLeader        bool   // another replica has recently led it
}

// Replica is the detector's state for one replica.
type Replica struct {
	node *Detector
	env  ReplicaEnv

	applyStalled, muted atomic.Bool

	lag        applyLag
	applyStall stallState
	// The replica holds up its shard when it has waited too long for its disk, while the others could
	// have done without it.
	waitsAlone hangTimer
	holdsUp    stallState
}

// NewReplica returns a replica, which is watched for as long as Env.Replicas lists it.
func (d *Detector) NewReplica(env ReplicaEnv) *Replica {
	healthy := stallState{limit: d.env.StallTimeout}
	return &Replica{node: d, env: env, applyStall: healthy, holdsUp: healthy}
}

// BeginStep notes that the apply loop begins work that only the disk can hold up.
func (r *Replica) BeginStep() { r.lag.steps.Add(1) }

// EndStep notes the end of that work.
func (r *Replica) EndStep() { r.lag.steps.Add(1) }

// Muted reports whether the replica must neither lead nor campaign, but only answer others (D1).
func (r *Replica) Muted() bool { return r.muted.Load() }

// Problem describes the stall that affects the replica, if there is one.
func (r *Replica) Problem() string {
	switch {
	case r.Muted() && r.node.logStalled.Load():
		return "stepped down: disk stalled while syncing the Raft log"
	case r.Muted():
		return "stepped down: disk stalled while applying committed entries"
	case r.node.logStalled.Load():
		return "waiting: disk stalled while syncing the Raft log"
	case r.applyStalled.Load():
		return "waiting: disk stalled while applying committed entries"
	}
	return ""
}

// look mutes a replica that has held up its shard for the stall timeout, or lets it resume.
func (r *Replica) look(logWait, step time.Duration) {
	d, progress := r.node, r.env.Progress()
	lag := r.lag.update(progress, d.runtime, step)
	r.setApplyStalled(r.applyStall.update(lag, step))
	wait := max(lag, logWait)
	surveyed := d.askPeers(wait)
	if surveyed && d.peers.irreplaceable(progress.Record, wait/slownessRatio) {
		wait = 0
	}
	holdsUp := r.holdsUp.update(r.waitsAlone.pending(wait, step), step)
	switch {
	case holdsUp:
		r.mute()
	case r.Muted():
		r.env.SetSendMode(transport.SendAll)
		r.muted.Store(false)
	}
}

func (r *Replica) mute() {
	mode := transport.SendNone
	if !r.Muted() {
		r.muted.Store(true) // before the leadership ends, or another one would begin
		asked := r.env.StepDown(!r.applyStalled.Load())
		if asked {
			mode = transport.SendTimeoutNow // until the next look
		}
	}
	r.env.SetSendMode(mode)
}

func (r *Replica) setApplyStalled(stalled bool) {
	d, was := r.node, r.applyStalled.Swap(stalled)
	switch {
	case stalled && !was:
		d.stalls.Add(1)
		d.env.Logger.Warn("disk stalled while applying committed entries: this replica steps down if another can lead",
			"shard", r.env.Shard, "after", d.env.StallTimeout, "dir", d.env.Dir)
	case was && !stalled:
		d.env.Logger.Info("disk stall ended: committed entries are applied again and this replica resumes", "shard", r.env.Shard)
	}
}
