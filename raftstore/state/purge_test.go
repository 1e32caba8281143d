package state

import (
	"bytes"
	"fmt"
	"maps"
	"testing"

	"github.com/ringfort/ringfort/internal/collection"
)

func (l listShard) underRules5(ops ...Op) Result {
	l.t.Helper()
	_, term := l.m.Applied()
	res := apply(l.t, l.m, l.s, Entry{Term: term, ShardTime: 1, Rules: Rules5, Ops: ops})[0]
	if res.Verdict != Applied {
		l.t.Fatalf("the verdict is %q", res.Verdict)
	}
	return res
}

// newTrimmedShard returns a sorted set with two members and 98 stale ones, and its marker.
func newTrimmedShard(t *testing.T) (listShard, Garbage) {
	l := newListShard(t)
	for i := range 100 {
		l.underRules5(onList("zadd", []byte("0"), fmt.Appendf(nil, "%-25000d", i)))
	}
	l.underRules5(onList("zremrangebyrank", []byte("1"), []byte("-2")))
	if len(l.m.Garbage()) != 1 {
		t.Fatalf("the trim left the markers %v", l.m.Garbage())
	}
	return l, l.m.Garbage()[0]
}

// reclaimAll does what a leader does, and returns how many records remain.
func (l listShard) reclaimAll(g Garbage) int {
	for step, pending := 0, []Garbage{g}; len(pending) > 0; step, pending = step+1, l.m.Garbage() {
		l.underRules5(pending[0].Op())
		if len(l.m.Changes()) > 0 || step > 16 {
			l.t.Fatalf("step %d has the changes %v", step, l.m.Changes())
		}
	}
	return len(l.records())
}

func TestCO6_APurgeKeepsTheMembersAndTheVersion(t *testing.T) {
	l, g := newTrimmedShard(t)
	added := l.underRules5(onList("zadd", []byte("0"), fmt.Appendf(nil, "%-25000d", 50)))
	if n := l.reclaimAll(g); n != 2+2*3 {
		t.Errorf("%d records remain, want the head, the owner and two for each of three members", n)
	}
	l.underRules5(Op{Kind: OpDelete, Key: listKey, Condition: IfVersion, IfVersion: added.Version})
}

func TestCO6_APurgeFollowsARename(t *testing.T) {
	l, g := newTrimmedShard(t)
	from, to := onList(collection.RenameFrom.Name), onList(collection.RenameTo.Name)
	to.Key = fmt.Appendf(nil, "{%s}new", listKey)
	l.underRules5(Op{Kind: OpTxn, Key: listKey, Txn: &Txn{Then: []Op{from, to}}})
	if n := l.reclaimAll(g); n != 2+2*2 {
		t.Errorf("%d records remain, want the head, the owner and two for each of two members", n)
	}
}

func TestCO6_StaleMembersGoWithTheirKey(t *testing.T) {
	for _, op := range []Op{{Kind: OpDelete, Key: listKey}, {Kind: OpDelete, Key: listKey, Condition: IfPresent}, onList("zpopmin", []byte("2"))} {
		l, g := newTrimmedShard(t)
		l.underRules5(g.Op(), g.Op(), op)
		if n := l.reclaimAll(g); n != 0 {
			t.Errorf("%d records remain after %+v", n, op)
		}
	}
}

func TestCO6_APurgeLeavesALockedKeyAlone(t *testing.T) {
	l, g := newTrimmedShard(t)
	txn := &Txn{Then: []Op{onList("zscan", []byte("0"))}}
	l.underRules5(Op{Kind: OpStep, Key: listKey, Txn: txn, Step: &Step{Kind: StepPrepare, Attempt: AttemptID{1}}})
	before := l.records()
	l.underRules5(g.Op())
	if !maps.Equal(l.records(), before) || len(l.m.Garbage()) != 1 {
		t.Errorf("%d of %d records remain, with the markers %v", len(l.records()), len(before), l.m.Garbage())
	}
}

func TestOnlyAnXADDWithExactTrimmingIsMeasured(t *testing.T) {
	for args, want := range map[string]bool{"maxlen 1 * f v": true, "nomkstream MINID = 1 * f v": true, "maxlen ~ 1 * f v": false, "* maxlen 1": false} {
		add := onList("xadd", bytes.Fields([]byte(args))...)
		if txn := (Op{Kind: OpTxn, Txn: &Txn{Then: []Op{add}}}); add.MayFit() != want || txn.MayFit() != want {
			t.Errorf("XADD %s: want %t", args, want)
		}
	}
}
