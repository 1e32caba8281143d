package traffic

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/fanout"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	pointInterval = pointSeconds * time.Second
	// copyDelay is how long after the end of an interval it is copied. It allows for clocks that differ.
	copyDelay = 100 * time.Millisecond
)

// Cluster is how a Replicator reaches other nodes.
type Cluster interface {
	// Nodes returns the members of the cluster.
	Nodes() []shardmap.Node
	// History calls [Replicator.Local] on another node, with a timeout.
	History(context.Context, shardmap.NodeID, *adminv1.HistoryRequest) (*adminv1.HistoryResponse, error)
}

// Replicator keeps copies of the histories of this node's two neighbors and of its own earlier runs, so
// that the cluster's history outlives a process. Safe for concurrent use.
type Replicator struct {
	recorder *Recorder
	cluster  Cluster
	clock    clock.Clock
	self     runID
	name     string
	archive  archive

	copiedAt map[shardmap.NodeID]time.Duration // when each neighbor last answered; belongs to Run
}

// NewReplicator returns the replicator of the node with the given recorder and name.
func NewReplicator(recorder *Recorder, name string, cluster Cluster) *Replicator {
	o := recorder.opts
	return &Replicator{
		recorder: recorder, cluster: cluster, clock: o.Clock, self: runID{o.Self, o.Clock.WallMicros()}, name: name,
		archive: archive{copies: make(map[runID]*adminv1.HistoryResponse)}, copiedAt: make(map[shardmap.NodeID]time.Duration),
	}
}

// Local answers a request from this node's memory.
func (r *Replicator) Local(req *adminv1.HistoryRequest) *adminv1.HistoryResponse {
	if len(req.GetCopies()) > 0 {
		return &adminv1.HistoryResponse{Copies: r.archive.read(req.Copies, r.clock.WallMicros()-keptSpan(req.SpanUs))}
	}
	h := r.recorder.History(req.GetSpanUs())
	h.Run = &adminv1.HistoryRun{NodeId: string(r.self.node), NodeName: r.name, StartedUs: r.self.started}
	if n := len(h.Points); n > 0 {
		h.Run.EndUs = h.Points[n-1].UnixUs
	}
	h.Copied = r.archive.runs()
	return h
}

// Merge returns the cluster's history from the local reports of the nodes that have answered, of which
// the first is this node's. It fetches the runs that they have copies of and that did not report,
// and fails rather than leave one out, which would change the past.
func (r *Replicator) Merge(ctx context.Context, reports []*adminv1.HistoryResponse, missing []*adminv1.MissingNode, spanMicros uint64) (*adminv1.HistoryResponse, error) {
	asked := requestCopies(reports, spanMicros, func(*adminv1.HistoryRun) bool { return true })
	copies := r.askAll(ctx, asked)
	if len(copies) < len(asked) {
		return nil, kverr.New(kverr.Unavailable, "a node that holds part of the history did not answer: try again")
	}
	return mergeHistory(reports, copiesIn(copies), missing, spanMicros), nil
}

// Run updates the copies at once and then after each interval, until ctx ends.
func (r *Replicator) Run(ctx context.Context) {
	for {
		r.update(ctx)
		elapsed := time.Duration(r.clock.WallMicros()%micros(pointSeconds)) * time.Microsecond
		if clock.Sleep(ctx, pointInterval-elapsed+copyDelay) != nil {
			return
		}
	}
}

func (r *Replicator) update(ctx context.Context) {
	members, began := r.cluster.Nodes(), r.clock.Mono()
	near, asked := neighbors(members, r.self.node), make(requests)
	for _, id := range near {
		asked[id] = &adminv1.HistoryRequest{Local: true}
		if at, ok := r.copiedAt[id]; ok {
			asked[id].SpanUs = uint64((began - at + pointInterval/2).Microseconds())
		}
	}
	maps.DeleteFunc(r.copiedAt, func(id shardmap.NodeID, _ time.Duration) bool { return asked[id] == nil })
	var reports []*adminv1.HistoryResponse
	for id, report := range r.askAll(ctx, asked) {
		r.archive.store(report)
		r.copiedAt[id], reports = began, append(reports, report)
	}

	// A node that has restarted takes back the earlier runs. Otherwise a rolling restart would lose them.
	now, held := r.clock.WallMicros(), make(map[runID]uint64)
	for _, run := range r.archive.runs() {
		held[idOf(run)] = run.EndUs
	}
	lacks := func(run *adminv1.HistoryRun) bool {
		id := idOf(run)
		responsible := id.node == r.self.node || asked[id.node] != nil
		return responsible && id != r.self && run.EndUs > held[id] && !expired(run, now)
	}
	for _, h := range copiesIn(r.askAll(ctx, requestCopies(reports, 0, lacks))) {
		r.archive.store(h)
	}
	r.archive.prune(members, near, now)
}

type (
	requests  map[shardmap.NodeID]*adminv1.HistoryRequest
	responses map[shardmap.NodeID]*adminv1.HistoryResponse
)

// askAll sends requests concurrently. It leaves out the nodes that do not answer.
func (r *Replicator) askAll(ctx context.Context, all requests) responses {
	ids := slices.Sorted(maps.Keys(all))
	results, errs := fanout.Try(fanout.Bounded, ids, func(id shardmap.NodeID) (*adminv1.HistoryResponse, error) {
		if id == r.self.node {
			return r.Local(all[id]), nil
		}
		return r.cluster.History(ctx, id, all[id])
	})
	answers := make(responses)
	for i, id := range ids {
		if errs[i] == nil {
			answers[id] = results[i]
		}
	}
	return answers
}

// requestCopies asks for each wanted run that has no report of its own, from the node whose copy is newest.
func requestCopies(reports []*adminv1.HistoryResponse, spanMicros uint64, wanted func(*adminv1.HistoryRun) bool) requests {
	type source struct {
		node shardmap.NodeID
		run  *adminv1.HistoryRun
	}
	best := make(map[runID]source)
	for _, report := range reports {
		for _, run := range report.Copied {
			if id := idOf(run); wanted(run) && run.EndUs > best[id].run.GetEndUs() {
				best[id] = source{idOf(report.Run).node, run}
			}
		}
	}
	for _, report := range reports {
		delete(best, idOf(report.Run))
	}
	all := make(requests)
	for _, s := range best {
		all[s.node] = &adminv1.HistoryRequest{Local: true, SpanUs: spanMicros, Copies: append(all[s.node].GetCopies(), s.run)}
	}
	return all
}

func copiesIn(answers responses) (copies []*adminv1.HistoryResponse) {
	for _, id := range slices.Sorted(maps.Keys(answers)) {
		copies = append(copies, answers[id].Copies...)
	}
	return copies
}

// neighbors returns the nodes before and after self on a ring in which the zones take turns, so that
// the loss of a zone leaves a copy.
func neighbors(members []shardmap.Node, self shardmap.NodeID) []shardmap.NodeID {
	ring := slices.SortedFunc(slices.Values(members), func(a, b shardmap.Node) int { return cmp.Compare(a.ID, b.ID) })
	rank, inZone := make(map[shardmap.NodeID]int), make(map[string]int)
	for _, n := range ring {
		rank[n.ID] = inZone[n.Zone]
		inZone[n.Zone]++
	}
	slices.SortFunc(ring, func(a, b shardmap.Node) int { return cmp.Or(rank[a.ID]-rank[b.ID], cmp.Compare(a.Zone, b.Zone)) })
	i, n := indexOf(ring, self), len(ring)
	if i < 0 || n == 1 {
		return nil
	}
	return slices.Compact([]shardmap.NodeID{ring[(i+n-1)%n].ID, ring[(i+1)%n].ID})
}

func indexOf(nodes []shardmap.Node, id shardmap.NodeID) int {
	return slices.IndexFunc(nodes, func(n shardmap.Node) bool { return n.ID == id })
}
