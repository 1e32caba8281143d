package sim

import (
	"fmt"

	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/tests/checker/revisions"
	"github.com/ringfort/ringfort/tests/fault"
	"github.com/ringfort/ringfort/tests/history"
	"github.com/ringfort/ringfort/tests/model"
	"github.com/ringfort/ringfort/tests/workload"
)

// Report is what a run really had.
type Report struct {
	Ops, Acknowledged, Unknown, NotApplied int
	Writes                                 int // acknowledged ones
	AskedDeposed, AskedLagging             int // reads that only a guard kept from being stale, see asked
	Compared                               int // replicas found equal to another in the middle of the faults
	Moves                                  int // of replicas from node to node
	MovesAtOnce                            int // the most that a crowd saw
	Failovers                              int // of the controller, forced by a crowd
	Transfers                              int // of leaderships
	Cordons, Compactions                   int
	FactorChanges, SettingChanges          int
	Splits                                 int
	LeasedReads, DeposedLeasedReads        int // see leasedReads
	Backups                                int // moments of the whole cluster
	BankBackups                            int // those that had accounts of the cross-shard bank
	SpanningWrites                         int // acknowledged transactions that wrote and had keys in several slots
	Merges                                 int
	Copies                                 int // snapshots of package mirror that were checked
	Purges                                 int // of the history, completed among the faults
	MergesRefused                          int // at the end, since clocks had been wrong
	OffersRefused                          int // snapshots that nodes did not take on, in their last lives
	ResumedBytes                           int // of snapshots, in the receivers' last lives
	FastPieces                             int // of repairs, sent above the default rate
	Consumed, Compacted                    int // changes that consumers received, and their watches that were compacted
	Faults                                 map[fault.Kind]int
	Messages                               map[string]int
	Failpoints                             map[failpoint.Name]int // how often they were come to
	CutAt                                  map[failpoint.Name]int // where they cut a node's power
	Mirror                                 model.Report
	Waits                                  Waits // of one plan with Liveness or directories
	Index                                  IndexReport
	Spread                                 SpreadReport
	Cache                                  workload.CacheActivity
	Etcd                                   revisions.Counts
	Queues                                 workload.QueueActivity
	Ranges                                 workload.RangeActivity
	Ports                                  map[portLoad]workload.PortActivity
	Traffic                                map[string]int // operations of each workload of package workload
}

func (s *scenario) report(ops []history.Op) Report {
	r := Report{
		AskedDeposed: int(s.asked.deposed.Load()), AskedLagging: int(s.asked.lagging.Load()),
		Compared: s.comparer.pairs, Faults: s.injected, Messages: s.messageFaults.tally(), Mirror: s.mirrors.report, Index: s.indexes.report,
		Traffic: make(map[string]int), Ports: make(map[portLoad]workload.PortActivity), Waits: s.waits,
		Etcd: make(revisions.Counts),
	}
	s.visits(&r)
	if s.mover != nil {
		r.Moves = s.mover.done
	}
	s.crowd.report(&r)
	s.leased.report(&r)
	s.spread.report(&r)
	r.Transfers, r.FactorChanges, r.SettingChanges = s.transfers, s.factors.done, s.settings.done
	r.Cordons, r.Compactions = s.maintainer.cordons, s.maintainer.compactions
	r.Splits, r.Backups, r.BankBackups = s.splitter.done, s.cutter.done, s.cutter.banks
	r.Purges = s.secrets.purges
	r.FastPieces = int(s.fastPieces.Load())
	r.Merges, r.MergesRefused = s.merger.done, s.merger.refused
	for _, srv := range s.cluster.Servers {
		if n := srv.Running(); n != nil {
			r.OffersRefused += int(n.Store().Snapshots().SnapshotOffersRefused)
			r.ResumedBytes += int(n.Store().Snapshots().SnapshotBytesResumed)
		}
	}
	for _, op := range ops {
		if op.Kind == history.Seen {
			continue
		}
		r.Ops++
		switch op.Outcome {
		case history.Done:
			r.Acknowledged++
			if op.Kind != history.Get {
				r.Writes++
			}
		case history.Unknown:
			r.Unknown++
		case history.NotApplied:
			r.NotApplied++
		}
	}
	return r
}

// What even the worst plan must get done in its 12 s.
const (
	minAcknowledged = 60
	minWrites       = 20
)

// loud is an error when the run was too quiet to prove anything.
func (r Report) loud() error {
	total := 0
	for _, n := range r.Faults {
		total += n
	}
	if r.Acknowledged < minAcknowledged || r.Writes < minWrites || total == 0 {
		return fmt.Errorf("a quiet run proves nothing: %d operations acknowledged, %d of them writes, faults %v",
			r.Acknowledged, r.Writes, r.Faults)
	}
	return nil
}

// add sums reports up.
func (r *Report) add(o Report) {
	r.Ops += o.Ops
	r.Acknowledged += o.Acknowledged
	r.Writes += o.Writes
	r.AskedDeposed += o.AskedDeposed
	r.AskedLagging += o.AskedLagging
	r.Compared += o.Compared
	r.Moves += o.Moves
	r.Consumed += o.Consumed
	r.Compacted += o.Compacted
	r.Spread.add(o.Spread)
	r.LeasedReads += o.LeasedReads
	r.DeposedLeasedReads += o.DeposedLeasedReads
	r.FactorChanges += o.FactorChanges
	r.SettingChanges += o.SettingChanges
	r.Cordons += o.Cordons
	r.Compactions += o.Compactions
	r.Failovers += o.Failovers
	r.MovesAtOnce = max(r.MovesAtOnce, o.MovesAtOnce)
	r.Transfers += o.Transfers
	r.Splits += o.Splits
	r.Purges += o.Purges
	r.Merges += o.Merges
	r.Copies += o.Copies
	r.BankBackups += o.BankBackups
	r.SpanningWrites += o.SpanningWrites
	r.MergesRefused += o.MergesRefused
	r.OffersRefused += o.OffersRefused
	r.ResumedBytes += o.ResumedBytes
	r.FastPieces += o.FastPieces
	r.Unknown += o.Unknown
	r.NotApplied += o.NotApplied
	r.Mirror.Add(o.Mirror)
	r.Cache.Add(o.Cache)
	addCounts(r.Index, o.Index)
	addCounts(r.Faults, o.Faults)
	addCounts(r.Failpoints, o.Failpoints)
	addCounts(r.CutAt, o.CutAt)
	addCounts(r.Traffic, o.Traffic)
	addCounts(r.Messages, o.Messages)
	addCounts(r.Etcd, o.Etcd)
	addCounts(r.Queues, o.Queues)
	for through, more := range o.Ports {
		sum := r.Ports[through]
		sum.Add(more)
		r.Ports[through] = sum
	}
}

func addCounts[K comparable](sums, more map[K]int) {
	for k, n := range more {
		sums[k] += n
	}
}
