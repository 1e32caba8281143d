package state

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/mvcc"
	"github.com/ringfort/ringfort/shardmap"
)

// scriptedLogs9 returns the logs under Rules9. The larger tables of these rules would not fit a recording;
// see TestTheRoomOfTablesFollowsTheSlots.
func scriptedLogs9(t *testing.T) string {
	var out strings.Builder
	for _, play := range []func(*scriptedShard){
		playCommands, playFencedRestore, playFlushes, playReplayedFlush,
		playNamespace, playNamespaceLimits, playLargeDeletion, playNamespaceImport, playLostWrites,
	} {
		s := newScriptedShard(t, lowerShard)
		s.rules = Rules9
		play(s)
		out.WriteString(s.lines.String())
	}
	return out.String()
}

// recordOwn records an entry that has no operations.
func (s *scriptedShard) recordOwn(data []byte) {
	index, term := s.m.Applied()
	s.record(&logEntry{index: index + 1, term: term, data: data})
}

// playFencedRestore closes the shard, lets a second process take over from the first, and opens it again.
func playFencedRestore(s *scriptedShard) {
	closeFor := func(epoch, fence uint64) {
		s.recordOwn(RestoreSwitch{epoch, []ClosedSlots{{s.m.Record().Arc, fence}}}.AppendTo(nil))
	}
	write := func(fence uint64) Op { return Op{Kind: OpPut, Key: []byte("bar"), RestoreFence: fence} }
	closeFor(1, 7)
	s.want(Restoring, write(0))
	s.want(Applied, write(7))
	closeFor(3, 8)
	closeFor(2, 7) // a delayed switch
	s.want(Fenced, write(7))
	s.want(Applied, write(8))
	s.recordOwn(RestoreSwitch{Epoch: 4}.AppendTo(nil))
	s.want(Fenced, write(8))
	s.want(Applied, write(0))
}

// playFlushes flushes as many keys as are deleted one by one, and then one more.
func playFlushes(s *scriptedShard) {
	flush := &Flush{Databases: DatabasesOf(0), Slots: s.m.Record().Arc}
	for extra, changes := range []int{MaxListedFlush, 1} {
		keys := []Op{commandOn("{bar}list", "rpush a"), ephemeralPut("{bar}ephemeral", new(KeyOwner))}
		for len(keys) < MaxListedFlush+extra {
			keys = append(keys, put(fmt.Sprint("{bar}", len(keys)), "", RequestID{}))
		}
		s.want(Applied, keys[:2]...)
		s.want(Applied, keys[2:]...)

		attempt := AttemptID{byte(extra)}
		locked := s.want(Applied, plainStep(Step{Kind: StepBeginFlush, Attempt: attempt, Parts: []Part{{}}, Flush: flush}))
		s.want(Applied, plainStep(Step{Kind: StepLockFlush, Attempt: attempt, Flush: flush}))
		s.want(Aborted, plainStep(Step{Kind: StepLockFlush, Attempt: AttemptID{9}, Flush: flush}))
		s.want(Locked, put("bar", "v", RequestID{}))
		parts := []Part{{Version: uint64(locked.Detail.Number)}}
		commit := Step{Kind: StepCommit, Attempt: attempt, Parts: parts, Branch: Branch{Written: 1}, Answer: Result{Verdict: Applied}}
		s.wantChanges(changes, plainStep(commit))
	}
}

func playReplayedFlush(s *scriptedShard) {
	ops := []Op{put("bar", "v", RequestID{}), {Kind: OpFlush, Key: FlushKey(0, homeSlot)}}
	round := Replay{Round: Round{Number: 1}, To: ReplayPoint{Slot: shardmap.Slots}, Ops: ops}
	s.wantMode(Standby, SiteSwitch{Mode: Standby, Epoch: 1})
	s.wantChanges(2, ReplayOp(round.Encode()))
}

// wantRefusal records a request to a namespace of this shard, which must end with the given error.
func (s *scriptedShard) wantRefusal(want error, request mvcc.Request) mvcc.Response {
	s.t.Helper()
	name := "n"
	for !s.m.Record().Arc.Contains(shardmap.SlotOf(database.NamespaceKey(name))) {
		name += "n"
	}
	op := Op{Kind: OpCollection, Key: database.NamespaceKey(name), Value: collection.NamespaceCommand(request).Encode()}
	response, err := collection.NamespaceResponse(s.want(Applied, s.numbered(op)).Detail.Reply)
	if !errors.Is(err, want) {
		s.t.Fatalf("%T: got %v, want %v", request, err, want)
	}
	return response
}

// wantServed records requests that must succeed, and returns the last response.
func (s *scriptedShard) wantServed(requests ...mvcc.Request) (last mvcc.Response) {
	s.t.Helper()
	for _, request := range requests {
		last = s.wantRefusal(nil, request)
	}
	return last
}

var wholeNamespace = mvcc.Span{Key: []byte{0}, End: []byte{0}}

func etcdPut(key string, lease int64) *mvcc.Put {
	return &mvcc.Put{Key: []byte(key), Value: []byte("v"), Lease: lease, PrevKV: true}
}

// playNamespace makes every request of an etcd client.
func playNamespace(s *scriptedShard) {
	a := mvcc.Span{Key: []byte("a")}
	s.wantRefusal(mvcc.ErrNoNamespace, etcdPut("a", 0))
	s.wantServed(&mvcc.Create{}, &mvcc.Grant{ID: 7, TTL: 60}, etcdPut("a", 0), etcdPut("a", 7), etcdPut("b", 7), etcdPut("c", 0))
	s.wantRefusal(mvcc.ErrNamespaceExists, &mvcc.Create{})
	s.wantRefusal(mvcc.ErrLeaseExists, &mvcc.Grant{ID: 7, TTL: 60})
	s.wantRefusal(mvcc.ErrLeaseNotFound, etcdPut("a", 8))
	s.wantRefusal(mvcc.ErrKeyNotFound, &mvcc.Put{Key: []byte("absent"), IgnoreValue: true})
	s.wantRefusal(mvcc.ErrFutureRevision, &mvcc.Range{Span: a, Revision: 100})

	txn := &mvcc.Txn{
		Compares: []mvcc.Compare{{Span: a, Target: mvcc.CompareVersion, Number: 2}},
		Success:  []mvcc.Request{&mvcc.Put{Key: a.Key, IgnoreLease: true}, &mvcc.Txn{Success: []mvcc.Request{etcdPut("d", 0)}}},
		Failure:  []mvcc.Request{&mvcc.Range{Span: wholeNamespace, SortTarget: mvcc.ByModRevision, Limit: 2}, &mvcc.Delete{Span: a, PrevKV: true}},
	}
	s.wantServed(txn, txn, &mvcc.Range{Span: a, Revision: 2}, &mvcc.Scan{Span: wholeNamespace, Limit: 1, Counts: true},
		&mvcc.Events{Span: wholeNamespace, PrevKV: true}, &mvcc.GetLease{ID: 7, Keys: true}, &mvcc.ListLeases{},
		&mvcc.Revoke{ID: 7}, &mvcc.Delete{Span: mvcc.Span{Key: []byte("c")}}, &mvcc.Compact{Revision: 7})
	s.wantPurge()
	s.wantRefusal(mvcc.ErrCompacted, &mvcc.Range{Span: a, Revision: 2})
	s.wantServed(&mvcc.Status{})
}

// playNamespaceLimits fills a quota, and lets both kinds of retention compact the namespace.
func playNamespaceLimits(s *scriptedShard) {
	s.wantServed(&mvcc.Create{Limits: mvcc.Limits{MaxBytes: 1}}, etcdPut("a", 0))
	s.wantRefusal(mvcc.ErrNoSpace, etcdPut("a", 0))
	for _, limits := range []mvcc.Limits{{RetainRevisions: 2}, {RetainFor: 200 * time.Microsecond}} {
		before := s.wantServed(&mvcc.SetLimits{Limits: limits}, &mvcc.Status{}).State.Compacted
		for range 10 {
			s.wantServed(etcdPut("a", 0))
		}
		if s.wantServed(&mvcc.Status{}).State.Compacted == before {
			s.t.Fatalf("%+v has compacted nothing", limits)
		}
	}
}

// playLargeDeletion deletes more keys than one entry may.
func playLargeDeletion(s *scriptedShard) {
	s.wantServed(&mvcc.Create{})
	for batch := range 11 {
		var puts []mvcc.Request
		for i := range 100 {
			puts = append(puts, &mvcc.Put{Key: []byte{1 + byte(batch), byte(i)}})
		}
		s.wantServed(&mvcc.Txn{Success: puts})
	}
	more := s.wantServed(&mvcc.Delete{Span: wholeNamespace}).More
	s.wantRefusal(mvcc.ErrUnready, etcdPut("a", 0))
	for more {
		more = s.wantServed(&mvcc.Step{}).More
	}
	s.wantServed(etcdPut("a", 0))
}

func playNamespaceImport(s *scriptedShard) {
	batch := &mvcc.Import{Changes: []mvcc.KeyValue{
		{Key: []byte("a"), Value: []byte("v"), CreateRevision: 5, ModRevision: 9, Version: 2, Lease: 7},
		{Key: []byte("b"), ModRevision: 11},
	}}
	s.wantServed(&mvcc.Create{ForImport: true}, batch, batch, &mvcc.DuringImport{Request: &mvcc.Grant{ID: 7, TTL: 60}})
	s.wantRefusal(mvcc.ErrImporting, etcdPut("a", 0))
	s.wantRefusal(mvcc.ErrOtherImport, &mvcc.FinishImport{Changes: 1})
	s.wantServed(&mvcc.FinishImport{Revision: 12, Compacted: 8, Changes: 2}, etcdPut("a", 0))
	s.wantRefusal(mvcc.ErrNotImporting, batch)
}

// playLostWrites raises the revision of a namespace after a repair.
func playLostWrites(s *scriptedShard) {
	s.wantServed(&mvcc.Create{}, etcdPut("a", 0))
	s.recordOwn(Discard{ShardTime: s.now}.AppendTo(nil))
	s.wantRefusal(mvcc.ErrUnready, etcdPut("a", 0))
	s.wantServed(&mvcc.Step{}, etcdPut("a", 0))
}
