package state

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ringfort/ringfort/shardmap"
)

// use is one of several writes with the same identifier. Even identifiers are idempotency keys, and
// even variants are in the lower half of the ring.
type use struct{ id, variant byte }

func (u use) op(fingerprinted bool) Op {
	op := Op{Kind: OpAdd, Key: fmt.Appendf(nil, "{%s}%d", keyIn(u.variant%2 == 0), u.variant), Delta: 1}
	op.Request = RequestID{Client: ClientID{u.id}, Number: 1, NotAfter: 2000, Fingerprint: op.KeysFingerprint()}
	if u.id%2 == 0 {
		op.Request.Client = IdempotencyClient(u.variant / 2)
		op.Request.Number = 1 + uint64(u.id)<<8 + uint64(u.variant)
		op.Request.Fingerprint = 1 + Fingerprint(u.id)
	}
	if !fingerprinted {
		op.Request.Fingerprint = NoFingerprint
	}
	return op
}

// remembered is the model of a request table.
type remembered map[use]firstAttempt

type firstAttempt struct {
	version       uint64
	fingerprinted bool
}

// answer returns the zero Result if the write has to be applied.
func (r remembered) answer(u use, fingerprinted bool) Result {
	if first, retry := r[u]; retry {
		return Result{Verdict: Applied, Repeated: true, Version: first.version}
	}
	for other, first := range r {
		switch {
		case other.id != u.id:
		case first.fingerprinted && fingerprinted:
			return Result{Verdict: Reused}
		case u.id%2 == 1:
			return Result{Verdict: Applied, Repeated: true, Version: first.version}
		}
	}
	return Result{}
}

// reuseWorld is a ring of one or two shards, and their models.
type reuseWorld struct {
	t      *testing.T
	s      store
	shards []*Machine
	models []remembered
}

func (w *reuseWorld) nextIndex(shard int) uint64 {
	index, _ := w.shards[shard].Applied()
	return index + 1
}

// restart also stands for a snapshot, after which a replica loads the same keys.
func (w *reuseWorld) restart(shard int) {
	var err error
	if w.shards[shard], _, err = Load(w.s, shardmap.Slot(shard)*shardmap.Slots/2); err != nil {
		w.t.Fatal(err)
	}
}

func (w *reuseWorld) split() {
	split := splitOf(w.shards[0].Record(), shardmap.Slots/2, initialTerm)
	applySplit(w.t, w.shards[0], w.s, w.nextIndex(0), &split, initialTerm)
	w.shards, w.models = append(w.shards, nil), append(w.models, maps.Clone(w.models[0]))
	w.restart(1)
}

func (w *reuseWorld) merge() {
	plan := Merge{Step: MergeFreeze, Left: w.shards[0].Record(), Right: w.shards[1].Record(), ShardTime: 1000}
	applyMerge(w.t, w.shards[1], w.s, w.nextIndex(1), plan, initialTerm)
	plan.Step = MergeCommit
	applyMerge(w.t, w.shards[0], w.s, w.nextIndex(0), plan, initialTerm)
	for u, first := range w.models[1] {
		if !w.models[0].answer(u, false).Repeated { // of two answers with one number, the left one stays
			w.models[0][u] = first
		}
	}
	w.shards, w.models = w.shards[:1], w.models[:1]
}

func (w *reuseWorld) write(u use, fingerprinted bool) Result {
	shard := int(u.variant) % len(w.shards)
	got := apply(w.t, w.shards[shard], w.s, Entry{ShardTime: 1000, Ops: []Op{u.op(fingerprinted)}})[0]
	want := w.models[shard].answer(u, fingerprinted)
	if want == (Result{}) {
		want = Result{Verdict: Applied, Version: got.Version}
		w.models[shard][u] = firstAttempt{got.Version, fingerprinted}
	}
	got.Detail = nil
	if got != want {
		w.t.Fatalf("%+v, fingerprinted %t: got %+v, want %+v", u, fingerprinted, got, want)
	}
	checkTable(w.t, w.shards[shard])
	return got
}

// Attempts without a fingerprint are those of older nodes, and of leaders that have not yet learned
// that the upgrade is finished.
func TestRS3_ReuseIsRefusedAndRetriesAreNot(t *testing.T) {
	var refusals, retries int
	for seed := range uint64(100) {
		random := rand.New(rand.NewPCG(seed, 0))
		w := &reuseWorld{t, createdStore(t, fullRecord()), []*Machine{nil}, []remembered{{}}}
		w.restart(0)
		for range 100 {
			switch step := random.IntN(10); {
			case step == 0:
				w.restart(random.IntN(len(w.shards)))
			case step == 1 && len(w.shards) == 1:
				w.split()
			case step == 1:
				w.merge()
			default:
				res := w.write(use{byte(random.IntN(12)), byte(random.IntN(4))}, random.IntN(4) > 0)
				if res.Verdict == Reused {
					refusals++
				} else if res.Repeated {
					retries++
				}
			}
		}
		for range 5 { // one entry drops only so much
			apply(t, w.shards[0], w.s, Entry{ShardTime: 2001})
		}
		if left := w.shards[0].Requests(); left != (RequestStats{}) {
			t.Fatalf("seed %d: after all requests have expired: %+v", seed, left)
		}
	}
	if refusals == 0 || retries == 0 {
		t.Errorf("%d refusals and %d retries prove nothing", refusals, retries)
	}
}

func TestRS3_AnIdempotencyKeyOfAnotherOwnerIsNoReuse(t *testing.T) {
	first, second := use{0, 0}.op(true), use{0, 1}.op(true)
	first.Request.Owner, second.Request.Owner = 1, 2
	if got := newListShard(t).at(1000, first, second)[1]; got.Verdict != Applied || got.Repeated {
		t.Errorf("got %+v", got)
	}
}

// Cluster version 5 derived the fingerprint of an idempotency key differently.
func TestP3_ARetryWithAnIdempotencyKeyMayHaveAnotherFingerprint(t *testing.T) {
	first := use{0, 0}.op(true)
	retry := first
	retry.Request.Fingerprint++
	l := newListShard(t)
	l.at(1000, first)
	if got := l.at(1001, retry)[0]; got.Verdict != Applied || !got.Repeated {
		t.Errorf("got %+v", got)
	}
}

func TestRS6_AMeasuredRetryWithAFingerprintGetsItsStoredReply(t *testing.T) {
	l := newListShard(t)
	l.at(1, onList("rpush", make([]byte, 2*maxDetail)))
	send := func(op Op) Result {
		op.Request = RequestID{Client: ClientID{1}, Number: 1, NotAfter: 100, Fingerprint: op.KeysFingerprint()}
		return apply(t, reload(t, l.s, defaultLimits), l.s, Entry{Rules: Rules5, ShardTime: 1, Ops: []Op{op}})[0]
	}
	pop := onList("lpop")
	first := send(pop)
	pop.Measured = true
	if again := send(pop); !again.Repeated || len(again.Detail.Reply) < maxDetail || !bytes.Equal(again.Detail.Reply, first.Detail.Reply) {
		t.Errorf("the retry: %+v", again)
	}
	pop.Key = []byte("other")
	if got := send(pop); got.Verdict != Reused {
		t.Errorf("another list: %+v", got)
	}
}

// A retry would be refused after an upgrade that changed the derivation.
func TestKeysFingerprintIsStable(t *testing.T) {
	a, b := put("a", "v", RequestID{}), Op{Kind: OpAdd, Key: []byte("b")}
	txn := Op{Kind: OpTxn, Txn: &Txn{Compares: []Compare{{Key: []byte("c")}}, Then: []Op{a}, Else: []Op{b}}}
	if got := []Fingerprint{a.KeysFingerprint(), txn.KeysFingerprint()}; !slices.Equal(got, []Fingerprint{0xdec2bc81c3cd46c6, 0x07be8d07d8238eac}) {
		t.Errorf("got %#x", got)
	}
}
