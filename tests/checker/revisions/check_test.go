package revisions

import (
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/protobuf/proto"
)

func header(revision int64) *pb.ResponseHeader { return &pb.ResponseHeader{Revision: revision} }

func created(key string, revision, lease int64) *mvccpb.Event {
	return &mvccpb.Event{Kv: &mvccpb.KeyValue{Key: []byte(key), Value: []byte(key), CreateRevision: revision, ModRevision: revision, Version: 1, Lease: lease}}
}

// sample is a correct history, with names for the parts that the tests spoil.
type sample struct {
	History
	unknown, read, renewal, compaction *Op
	watch, late                        *Watch
}

// add appends a call that takes a tenth of the given second.
func (s *sample) add(second time.Duration, request, response proto.Message) *Op {
	op := &Op{Call: second * time.Second, Return: second*time.Second + time.Second/10, Request: request, Response: response}
	s.Ops = append(s.Ops, op)
	return op
}

func newSample() *sample {
	s := new(sample)
	put := func(key string, lease int64) *pb.PutRequest {
		return &pb.PutRequest{Key: []byte(key), Value: []byte(key), Lease: lease}
	}
	s.Log = []*mvccpb.Event{created("a", 2, 7), created("b", 3, 7), created("c", 4, 0), deletion("a", 5), deletion("b", 5)}
	s.add(1, &pb.LeaseGrantRequest{ID: 7, TTL: 5}, &pb.LeaseGrantResponse{Header: header(1), ID: 7, TTL: 5})
	s.add(2, put("a", 7), &pb.PutResponse{Header: header(2)})
	s.add(3, put("b", 7), &pb.PutResponse{Header: header(3)})
	s.renewal = s.add(4, &pb.LeaseKeepAliveRequest{ID: 7}, &pb.LeaseKeepAliveResponse{ID: 7, TTL: 5})
	s.unknown = s.add(5, put("c", 0), nil)
	s.unknown.Err = rpctypes.ErrGRPCTimeout
	s.read = s.add(6, &pb.RangeRequest{Key: []byte("a"), RangeEnd: []byte("z"), CountOnly: true}, &pb.RangeResponse{Header: header(4), Count: 3})
	s.compaction = s.add(7, &pb.CompactionRequest{Revision: 3}, &pb.CompactionResponse{Header: header(4)})
	s.watch = &Watch{Request: &pb.WatchCreateRequest{Key: []byte("a"), RangeEnd: []byte("c")}, Messages: []Message{
		{0, &pb.WatchResponse{Header: header(1), Created: true}},
		{3500 * time.Millisecond, &pb.WatchResponse{Header: header(3), Events: s.Log[:2]}},
		{8 * time.Second, &pb.WatchResponse{Header: header(4)}},
		{9500 * time.Millisecond, &pb.WatchResponse{Header: header(5), Events: s.Log[3:]}},
	}}
	s.late = &Watch{Request: &pb.WatchCreateRequest{Key: []byte("a"), StartRevision: 2}, Messages: []Message{
		{10 * time.Second, &pb.WatchResponse{Canceled: true, CompactRevision: 3}},
	}}
	s.Watches = []*Watch{s.watch, s.late}
	return s
}

func TestACorrectHistoryPasses(t *testing.T) {
	counts, err := Check(&newSample().History)
	if err != nil || counts[UnknownApplied] != 1 || counts[EndedLeases] != 1 || counts[Events] != 4 {
		t.Error(counts, err)
	}
}

func TestWrongHistoriesFail(t *testing.T) {
	for name, c := range map[string]struct {
		spoil func(*sample)
		want  string
	}{
		"a gap in the log":    {func(s *sample) { s.Log = s.Log[1:] }, "got revision 3 after 1"},
		"a lost revision":     {func(s *sample) { s.Log = s.Log[:3] }, "the log ends with 4"},
		"another effect":      {func(s *sample) { s.Log[0].Kv.Value = nil }, "has the events"},
		"a refused write":     {func(s *sample) { s.unknown.Err = rpctypes.ErrGRPCNoLeader }, "no write explains revision 4"},
		"an effect too early": {func(s *sample) { s.unknown.Call = time.Minute }, "no write explains revision 4"},
		"a write applied twice": {func(s *sample) {
			again := created("c", 6, 0)
			again.Kv.CreateRevision, again.Kv.Version = 4, 2
			s.Log = append(s.Log, again)
		}, "revision 6 repeats"},
		"a wrong read":          {func(s *sample) { s.read.Response = &pb.RangeResponse{Header: header(4), Count: 2} }, "the model responds"},
		"a stale read":          {func(s *sample) { s.read.Response = &pb.RangeResponse{Header: header(2), Count: 1} }, "was known before"},
		"a false refusal":       {func(s *sample) { s.read.Response, s.read.Err = nil, rpctypes.ErrGRPCCompacted }, "nothing justifies"},
		"a missed event":        {func(s *sample) { s.watch.Messages[1].Events = s.Log[1:2] }, "are due"},
		"reordered events":      {func(s *sample) { s.watch.Messages[3].Events = []*mvccpb.Event{s.Log[4], s.Log[3]} }, "are due"},
		"a part of a revision":  {func(s *sample) { s.watch.Messages[3].Events = s.Log[3:4] }, "are due"},
		"a repeated event":      {func(s *sample) { s.watch.Messages[2].Events = s.Log[1:2] }, "goes back"},
		"false progress":        {func(s *sample) { s.watch.Messages[1].Events = nil }, "false progress"},
		"a watch from the past": {func(s *sample) { s.watch.Call = 3 * time.Second }, "was known before"},
		"no previous version":   {func(s *sample) { s.watch.Request.PrevKv = true }, "lacks the previous"},
		"a false cancellation":  {func(s *sample) { s.late.Request.StartRevision = 3 }, "no compaction justifies"},
		"an unknown compaction": {func(s *sample) {
			s.compaction.Response, s.compaction.Err = nil, rpctypes.ErrGRPCNoLeader
		}, "no compaction justifies"},
		"an early expiration": {func(s *sample) { s.renewal.Call += time.Second }, "was promised until 10s"},
		"a refused renewal":   {func(s *sample) { s.renewal.Response = new(pb.LeaseKeepAliveResponse) }, "is not renewed"},
		"a lease in two revisions": {func(s *sample) {
			s.Log[4] = deletion("b", 6)
		}, "lease 7 has the keys"},
	} {
		s := newSample()
		c.spoil(s)
		if _, err := Check(&s.History); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
	}
}

// The range explains both deletions, but only it explains the second.
func TestDeletionsWithUnknownOutcomesAreMatched(t *testing.T) {
	s := new(sample)
	s.Log = []*mvccpb.Event{created("a", 2, 0), deletion("a", 3), created("b", 4, 0), deletion("b", 5)}
	for _, request := range []proto.Message{
		&pb.PutRequest{Key: []byte("a"), Value: []byte("a")},
		&pb.PutRequest{Key: []byte("b"), Value: []byte("b")},
		&pb.DeleteRangeRequest{Key: []byte("a"), RangeEnd: []byte("z")},
		&pb.DeleteRangeRequest{Key: []byte("a")},
	} {
		s.add(1, request, nil).Err = rpctypes.ErrGRPCTimeout
	}
	if _, err := Check(&s.History); err != nil {
		t.Error(err)
	}
	s.Ops = s.Ops[:3]
	if _, err := Check(&s.History); err == nil {
		t.Error("one deletion explains two revisions")
	}
}
