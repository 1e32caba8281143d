package state

import (
	"testing"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

func owned(owner Owner, number, lowestOpen uint64) RequestID {
	return RequestID{Client: ClientID{1}, Owner: owner, Number: number, LowestOpen: lowestOpen, NotAfter: 2000}
}

func TestRS3_OwnersOfOneClientID(t *testing.T) {
	const alice, bob, now = 5, 3, 1000
	l := limits{records: 100, recordsPerClient: 2, clients: 100, sweep: 10, slack: 16}
	m, s := newMachine(t, fullRecord(), l), createdStore(t, fullRecord())
	applied := func(n uint64) Result { return Result{Verdict: Applied, Version: now + n} }
	repeated := func(n uint64) Result { return Result{Verdict: Applied, Version: now + n, Repeated: true} }
	idempotent := func(owner Owner, number uint64) RequestID {
		return RequestID{Client: IdempotencyClient(0), Owner: owner, Number: number, NotAfter: 2000}
	}
	for _, step := range []struct {
		name string
		req  RequestID
		want Result
	}{
		{"before the upgrade", owned(NoOwner, 2, 2), applied(0)},
		{"its retry with an owner", owned(alice, 2, 2), repeated(0)},
		{"a number that was closed without an owner", owned(alice, 1, 1), Result{Verdict: StaleDuplicate}},
		{"with an owner", owned(alice, 3, 2), applied(1)},
		{"its retry at a leader that is behind", owned(NoOwner, 3, 2), repeated(1)},
		{"the same number of another owner", owned(bob, 3, 3), applied(2)},
		{"the other owner closes everything", owned(bob, 99, 99), applied(3)},
		{"which closes nothing of the first", owned(alice, 3, 2), repeated(1)},
		{"and nothing without an owner", owned(alice, 2, 2), repeated(0)},
		{"the other owner uses up its limit", owned(bob, 100, 99), applied(4)},
		{"and is refused", owned(bob, 101, 99), Result{Verdict: TableFull}},
		{"but the first is not", owned(alice, 4, 2), applied(5)},
		{"an idempotency key", idempotent(alice, 1), applied(6)},
		{"the same hash of another owner", idempotent(bob, 1), applied(7)},
		{"all owners share the limit of idempotency keys", idempotent(alice, 2), Result{Verdict: TableFull}},
	} {
		if got := apply(t, m, s, Entry{ShardTime: now, Ops: []Op{put("k", step.name, step.req)}})[0]; got != step.want {
			t.Fatalf("%s: got %+v, want %+v", step.name, got, step.want)
		}
		checkTable(t, m)
		m = reload(t, s, l)
	}
	for range 3 { // one entry drops only so much
		apply(t, m, s, Entry{ShardTime: 2001})
	}
	if checkTable(t, m); m.Requests() != (RequestStats{}) {
		t.Errorf("after all have expired: %+v", m.Requests())
	}
}

func TestRS3_OwnersSurviveASplitAndAMerge(t *testing.T) {
	m, s := newMachine(t, fullRecord(), defaultLimits), createdStore(t, fullRecord())
	write := func(m *Machine, lower bool, owner Owner) Result {
		return apply(t, m, s, Entry{ShardTime: 1000, Ops: []Op{put(string(keyIn(lower)), "v", owned(owner, 1, 1))}})[0]
	}
	next := func(m *Machine) uint64 { index, _ := m.Applied(); return index + 1 }
	first := map[Owner]Result{1: write(m, false, 1)}
	split := splitOf(m.Record(), shardmap.Slots/2, initialTerm)
	applySplit(t, m, s, next(m), &split, initialTerm)
	right, _, err := Load(s, shardmap.Slots/2)
	if err != nil {
		t.Fatal(err)
	}
	if got := write(right, false, 1); !got.Repeated {
		t.Errorf("the retry after the split: %+v", got)
	}
	first[2], first[3] = write(right, false, 2), write(right, false, 3)
	plan := Merge{Step: MergeFreeze, Left: m.Record(), Right: right.Record(), ShardTime: 1000}
	applyMerge(t, right, s, next(right), plan, initialTerm)
	plan.Step = MergeCommit
	applyMerge(t, m, s, next(m), plan, initialTerm)
	m = reload(t, s, defaultLimits)
	for owner, was := range first {
		if got := write(m, false, owner); was.Repeated || !got.Repeated || got.Version != was.Version {
			t.Errorf("owner %d: %+v after the merge, %+v before", owner, got, was)
		}
	}
}

// A release without owners must refuse such an entry or page as a newer format, not as damage.
func TestOwnersHaveAFormatOfTheirOwn(t *testing.T) {
	for owner, want := range map[Owner]byte{NoOwner: 0, 1: formatOwners} {
		e := Entry{Term: initialTerm, ShardTime: 1000, Ops: []Op{put("k", "v", owned(owner, 1, 1))}}
		entry := e.AppendTo(nil)
		if entry[0] != entryFormat|want {
			t.Errorf("owner %d: the entry has format %d", owner, entry[0])
		}
		entry[0] ^= formatOwners
		_, err := DecodeEntry(entry)
		wantKind(t, "an entry with the other format", err, kverr.Internal)

		m := newMachine(t, fullRecord(), defaultLimits)
		apply(t, m, make(store), e)
		if page := m.requests.pages.newest.appendTo(nil); page[0] != pageFormat|want {
			t.Errorf("owner %d: the page has format %d", owner, page[0])
		}
	}
}

// Owners are stored, so their derivation must never change.
func TestOwnerOf(t *testing.T) {
	if got := OwnerOf("abc"); got != 0xba7816bf8f01cfea || OwnerOf("") != NoOwner {
		t.Errorf("got %x", got)
	}
}
