package revisions

import (
	"errors"
	"fmt"
	"math"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

// Counts say what a history has exercised.
type Counts map[string]int

// The names in Counts.
const (
	Writes           = "writes"
	Reads            = "reads"
	PastReads        = "reads of the past"
	CompactedReads   = "compacted reads"
	UnknownApplied   = "applied writes with unknown outcomes"
	LargeDeletions   = "large deletions"
	Renewals         = "renewals"
	EndedLeases      = "ended leases with keys"
	Events           = "events"
	Progress         = "progress notifications"
	ResumedWatches   = "resumed watches"
	CompactedWatches = "compacted watches"
)

// LargeDeletion is the number of keys above which a deletion takes several steps.
const LargeDeletion = 1024

// maxViolations bounds the report, since one fault usually breaks many responses.
const maxViolations = 5

type checker struct {
	*store
	known      timeline // the revisions that clients have been told
	mayCompact timeline // compactions by their calls, unless they were refused
	compacted  timeline // acknowledged compactions by their returns
	leases     map[int64]*lease
	writers    map[int64]*Op // the acknowledged writes by revision
	counts     Counts
	violations []error
}

// Check returns the first violations of a history.
func Check(h *History) (Counts, error) {
	s, err := newStore(h.Log)
	if err != nil {
		return nil, err
	}
	c := &checker{store: s, leases: leasesOf(h), writers: make(map[int64]*Op), counts: make(Counts)}
	c.fillTimelines(h)
	if highest := c.known.before(math.MaxInt64); highest > c.last() {
		return nil, fmt.Errorf("a client was told revision %d, but the log ends with %d", highest, c.last())
	}
	for _, op := range h.Ops {
		c.report(op, c.checkOp(op))
	}
	c.explainRevisions(h.Ops)
	for _, w := range h.Watches {
		c.report(w, c.checkWatch(w))
	}
	return c.counts, errors.Join(c.violations...)
}

func (c *checker) report(subject any, err error) {
	if err != nil && len(c.violations) < maxViolations {
		c.violations = append(c.violations, fmt.Errorf("%w: %v", err, subject))
	}
}

func (c *checker) fillTimelines(h *History) {
	for _, op := range h.Ops {
		c.known.add(op.Return, op.Revision())
		r, compacts := op.Request.(*pb.CompactionRequest)
		if compacts && !op.Refused() {
			c.mayCompact.add(op.Call, r.Revision)
		}
		if compacts && op.Err == nil {
			c.compacted.add(op.Return, r.Revision)
		}
	}
	for _, w := range h.Watches {
		for _, m := range w.Messages {
			c.known.add(m.At, m.GetHeader().GetRevision())
			if n := len(m.Events); n > 0 {
				c.known.add(m.At, m.Events[n-1].Kv.ModRevision)
			}
		}
	}
	c.known.seal()
	c.mayCompact.seal()
	c.compacted.seal()
}

func (c *checker) checkOp(op *Op) error {
	if op.Err != nil {
		return c.checkFailure(op)
	}
	switch r := op.Request.(type) {
	case *pb.LeaseKeepAliveRequest:
		return c.checkRenewal(op, r.ID)
	case *pb.LeaseGrantRequest:
		return c.checkOrder(op, op.Revision())
	case *pb.LeaseRevokeRequest:
		return errors.Join(c.checkOrder(op, op.Revision()), c.checkRevoked(r.ID, op.Revision()))
	case *pb.CompactionRequest:
		return errors.Join(c.checkOrder(op, op.Revision()), c.checkReadable(op, r.Revision))
	case *pb.RangeRequest:
		if r.Revision > 0 {
			c.counts[PastReads]++
			return errors.Join(c.checkReadable(op, r.Revision), c.checkResponse(op))
		}
	}
	return c.checkResponse(op)
}

func serializable(op *Op) bool {
	r, reads := op.Request.(*pb.RangeRequest)
	return reads && r.Serializable
}

// checkOrder takes the revision of the state on which a request has run.
func (c *checker) checkOrder(op *Op, base int64) error {
	if known := c.known.before(op.Call); base < known && !serializable(op) {
		return fmt.Errorf("a request ran on revision %d, although %d was known before its call", base, known)
	}
	return nil
}

// checkReadable takes a revision that a request has named with success.
func (c *checker) checkReadable(op *Op, revision int64) error {
	if revision > op.Revision() {
		return errors.New("a future revision was accepted")
	}
	if revision < c.compacted.before(op.Call) && !serializable(op) {
		return errors.New("a compacted revision was accepted")
	}
	return nil
}

func (c *checker) checkResponse(op *Op) error {
	base := op.Revision()
	writes := hasWritten(op.Response)
	if writes {
		base--
	}
	if base < 1 {
		return errors.New("the revision is too low")
	}
	want, events := c.execute(op.Request, base)
	if !proto.Equal(want, withoutHeaders(op.Response)) {
		return fmt.Errorf("the model responds %s", brief(want))
	}
	if !writes {
		c.counts[Reads]++
		return c.checkOrder(op, base)
	}
	c.counts[Writes]++
	if other := c.writers[base+1]; other != nil {
		return fmt.Errorf("a write shares its revision with %v", other)
	}
	c.writers[base+1] = op
	if !slices.EqualFunc(events, c.events[base+1], sameEvent) {
		return fmt.Errorf("the revision of a write has the events %s instead of %s", brief(c.events[base+1]), brief(events))
	}
	return c.checkOrder(op, base)
}

// checkFailure demands the reason that an error states.
func (c *checker) checkFailure(op *Op) error {
	var named int64
	if r, ok := op.Request.(interface{ GetRevision() int64 }); ok {
		named = r.GetRevision()
	}
	justified := false
	switch {
	case errors.Is(op.Err, rpctypes.ErrGRPCCompacted):
		if _, compacts := op.Request.(*pb.CompactionRequest); compacts {
			named-- // the same revision cannot be compacted twice
		} else {
			c.counts[CompactedReads]++
		}
		justified = named > 0 && named < c.mayCompact.before(op.Return)
	case errors.Is(op.Err, rpctypes.ErrGRPCFutureRev):
		justified = named > c.known.before(op.Call) || named > 0 && serializable(op)
	case errors.Is(op.Err, rpctypes.ErrGRPCLeaseNotFound):
		justified = c.mayMissLease(op)
	case status.Code(op.Err) == codes.FailedPrecondition:
		justified = serializable(op) // a replica may lack the namespace
	default:
		justified = Transient(op.Err)
	}
	if !justified {
		return errors.New("nothing justifies an error")
	}
	return nil
}
