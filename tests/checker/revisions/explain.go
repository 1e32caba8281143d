package revisions

import (
	"errors"
	"fmt"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// suspects are the writes with unknown outcomes.
type suspects struct {
	byValue  map[string][]*Op
	deleters []*Op
	// fitting has those that would explain each revision, and taken the revision that each does explain.
	fitting map[int64][]*Op
	taken   map[*Op]int64
}

func suspectsOf(ops []*Op) *suspects {
	s := &suspects{byValue: make(map[string][]*Op), fitting: make(map[int64][]*Op), taken: make(map[*Op]int64)}
	for _, op := range ops {
		if !op.Unknown() {
			continue
		}
		for _, put := range putsOf(op.Request) {
			s.byValue[string(put.Value)] = []*Op{op}
		}
		switch op.Request.(type) {
		case *pb.DeleteRangeRequest, *pb.TxnRequest:
			s.deleters = append(s.deleters, op)
		}
	}
	return s
}

// of returns the writes that can have caused events. A value names its writer, but deletions do not.
func (s *suspects) of(events []*mvccpb.Event) []*Op {
	for _, e := range events {
		if e.Type == mvccpb.PUT {
			return s.byValue[string(e.Kv.Value)]
		}
	}
	return s.deleters
}

// assign finds a write for a revision, if necessary by giving an earlier revision another.
func (s *suspects) assign(revision int64, tried map[*Op]bool) bool {
	for _, op := range s.fitting[revision] {
		if tried[op] {
			continue
		}
		tried[op] = true
		if other, taken := s.taken[op]; !taken || s.assign(other, tried) {
			s.taken[op] = revision
			return true
		}
	}
	return false
}

// explainRevisions demands a cause for each revision that no acknowledged write has.
func (c *checker) explainRevisions(ops []*Op) {
	s := suspectsOf(ops)
	for revision := int64(2); revision <= c.last(); revision++ {
		if len(c.events[revision]) > LargeDeletion {
			c.counts[LargeDeletions]++
		}
		if c.writers[revision] != nil {
			continue
		}
		if err := c.explain(revision, s); err != nil {
			c.report(brief(c.events[revision]), err)
		}
	}
}

func (c *checker) explain(revision int64, s *suspects) error {
	noLeaseEnd := c.checkLeaseEnd(revision)
	if noLeaseEnd == nil {
		c.counts[EndedLeases]++
		return nil
	}
	for _, op := range s.of(c.events[revision]) {
		if c.known.before(op.Call) >= revision {
			continue
		}
		if _, events := c.execute(op.Request, revision-1); slices.EqualFunc(events, c.events[revision], sameEvent) {
			s.fitting[revision] = append(s.fitting[revision], op)
		}
	}
	if s.assign(revision, make(map[*Op]bool)) {
		c.counts[UnknownApplied]++
		return nil
	}
	if len(s.fitting[revision]) > 0 {
		return fmt.Errorf("revision %d repeats the write %v", revision, s.fitting[revision][0])
	}
	if errors.Is(noLeaseEnd, errNoLease) {
		return fmt.Errorf("no write explains revision %d", revision)
	}
	return fmt.Errorf("no write explains revision %d, and %w", revision, noLeaseEnd)
}
