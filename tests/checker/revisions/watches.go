package revisions

import (
	"errors"
	"fmt"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// Next returns the revision from which a client resumes after a response, if it would have resumed from next
// before. A watch from the present has 0 until it is created.
func Next(next int64, res *pb.WatchResponse) int64 {
	switch {
	case res.Canceled, res.Created && next != 0:
		return next
	case len(res.Events) > 0:
		return res.Events[len(res.Events)-1].Kv.ModRevision + 1
	}
	return res.GetHeader().GetRevision() + 1
}

func (c *checker) checkWatch(w *Watch) error {
	next := w.Request.StartRevision
	if next > 0 && len(w.Messages) > 1 {
		c.counts[ResumedWatches]++
	}
	for _, m := range w.Messages {
		if err := c.checkMessage(w, next, m); err != nil {
			return fmt.Errorf("at %v and revision %d, %w in %s", m.At, next, err, brief(m.WatchResponse))
		}
		next = Next(next, m.WatchResponse)
	}
	return nil
}

func (c *checker) checkMessage(w *Watch, next int64, m Message) error {
	switch {
	case m.Canceled && (m.CompactRevision <= next || m.CompactRevision > c.mayCompact.before(m.At)):
		return errors.New("no compaction justifies the cancellation")
	case m.Canceled:
		c.counts[CompactedWatches]++
		return nil
	case len(m.Events) == 0 && m.GetHeader().GetRevision() < c.known.before(w.Call):
		return errors.New("a later revision was known before the call")
	case m.Created && len(m.Events) == 0:
		return nil
	}
	end := Next(next, m.WatchResponse)
	if end < next || end == next && len(m.Events) > 0 {
		return errors.New("the revision goes back")
	}
	want := c.matching(w.Request, next, end)
	if len(m.Events) == 0 {
		c.counts[Progress]++
		if len(want) > 0 {
			return fmt.Errorf("false progress passes %s", brief(want))
		}
	}
	if !slices.EqualFunc(want, m.Events, sameEvent) {
		return fmt.Errorf("the %d events %s are due instead of the %d", len(want), brief(want), len(m.Events))
	}
	c.counts[Events] += len(want)
	return c.checkPrevious(w.Request, m)
}

// matching returns the events of a watch in the revisions [from, end).
func (c *checker) matching(r *pb.WatchCreateRequest, from, end int64) (events []*mvccpb.Event) {
	in := spanOf(r)
	omits := map[mvccpb.Event_EventType]bool{
		mvccpb.PUT:    slices.Contains(r.Filters, pb.WatchCreateRequest_NOPUT),
		mvccpb.DELETE: slices.Contains(r.Filters, pb.WatchCreateRequest_NODELETE),
	}
	for _, revision := range c.events[from:end] {
		for _, e := range revision {
			if in.contains(string(e.Kv.Key)) && !omits[e.Type] {
				events = append(events, e)
			}
		}
	}
	return events
}

// checkPrevious accepts the lack of a previous version that may have been compacted.
func (c *checker) checkPrevious(r *pb.WatchCreateRequest, m Message) error {
	compacted := c.mayCompact.before(m.At)
	for _, e := range m.Events {
		var want *mvccpb.KeyValue
		before := e.Kv.ModRevision - 1
		if r.PrevKv && (e.PrevKv != nil || before >= compacted) {
			want = c.get(string(e.Kv.Key), before)
		}
		if !sameVersion(want, e.PrevKv) {
			return fmt.Errorf("the event %s lacks the previous version %s", brief(e), brief(want))
		}
	}
	return nil
}
