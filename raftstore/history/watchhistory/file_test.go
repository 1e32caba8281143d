package watchhistory

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"reflect"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/history/changes"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

func sample(shard shardmap.ShardID) History {
	return History{
		At: Position{
			Cluster: "cluster", Node: "node", Shard: shard, Replica: 7, Slots: shardmap.Arc{From: 100, To: shardmap.Slots},
			Index: 30, Term: 4, Version: 1 << 50,
		},
		Floor: 10,
		Entries: [][]state.Change{
			{{
				Kind: state.ChangePut, Version: 11, Expires: 1 << 51, Key: []byte("a"), Value: []byte("1"), Ephemeral: true,
				Txn:      &state.TxnMark{Attempt: state.AttemptID{1, 15: 2}, Slots: 3},
				Previous: &state.Value{Version: 9, Expires: 1 << 52, Ephemeral: true, Data: []byte("0")},
			}},
			{{Kind: state.ChangeDelete, Version: 12, Key: []byte("a")}, {Kind: state.ChangeDeadline, Version: 12, Key: []byte("b")},
				{Kind: state.ChangeCollection, Version: 12, Key: []byte("c"), Value: []byte("patch")}},
		},
	}
}

// fileOf returns a file with these histories, and the offsets at which their records end.
func fileOf(histories ...History) (data []byte, ends []int) {
	data = []byte(magic)
	for _, h := range histories {
		data = append(data, encodeRecord(nil, h)...)
		ends = append(ends, len(data))
	}
	return data, ends
}

func equal(a, b []History) bool {
	return slices.EqualFunc(a, b, func(a, b History) bool { return reflect.DeepEqual(a, b) })
}

func TestEveryFieldOfAChangeIsSaved(t *testing.T) {
	for field, value := range reflect.ValueOf(sample(2).Entries[0][0]).Fields() {
		if value.IsZero() {
			t.Errorf("state.Change has a new field, %s: encode it, and set it in the sample", field.Name)
		}
	}
}

func TestAFileIsTakenOnce(t *testing.T) {
	f, want := File{FS: vfs.NewMem(), Limit: 1 << 20}, []History{sample(2), sample(3)}
	if saved, err := f.Save(t.Context(), want); saved != 2 || err != nil {
		t.Fatalf("Save = %d, %v", saved, err)
	}
	if got, err := f.Take(); !equal(got, want) || err != nil {
		t.Errorf("Take = %+v, %v; want %+v", got, err, want)
	}
	if got, err := f.Take(); got != nil || err != nil {
		t.Errorf("the second Take = %+v, %v", got, err)
	}
}

func TestSaveKeepsToItsLimits(t *testing.T) {
	all := []History{sample(2), sample(3), sample(4)}
	two := int64(2 * len(encodeRecord(nil, all[0])))
	for name, limit := range map[string]struct {
		bytes      int64
		lastWrite  int // after which the time is up
		failsWrite int
	}{"size": {bytes: two}, "time": {bytes: 1 << 20, lastWrite: 3}, "a full disk": {bytes: 1 << 20, failsWrite: 4}} {
		ctx, cancel := context.WithCancel(t.Context())
		writes := 0
		f := File{Limit: limit.bytes, FS: errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind != errorfs.OpFileWrite {
				return nil
			}
			if writes++; writes == limit.lastWrite {
				cancel()
			} else if writes == limit.failsWrite {
				return errorfs.ErrInjected
			}
			return nil
		}))}
		saved, saveErr := f.Save(ctx, all)
		if got, err := f.Take(); saved != 2 || saveErr == nil || !equal(got, all[:2]) || err != nil {
			t.Errorf("%s: Save = %d, %v, and Take returns %d histories and %v; want two", name, saved, saveErr, len(got), err)
		}
		cancel()
	}
}

func TestAFileThatCannotBeDeletedIsNotUsed(t *testing.T) {
	f := File{Limit: 1 << 20, FS: errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpRemove {
			return fs.ErrPermission
		}
		return nil
	}))}
	if _, err := f.Save(t.Context(), []History{sample(2)}); err != nil {
		t.Fatal(err)
	}
	if got, err := f.Take(); got != nil || !errors.Is(err, fs.ErrPermission) {
		t.Errorf("Take = %+v, %v", got, err)
	}
}

func TestDamageDropsTheRecordsFromThereOn(t *testing.T) {
	all := []History{sample(2), sample(3)}
	data, ends := fileOf(all...)
	for at := range data {
		intact, _ := slices.BinarySearch(ends, at+1)
		if got, _ := read(bytes.NewReader(data[:at]), 1<<12); !equal(got, all[:intact]) {
			t.Fatalf("cut at byte %d: %d histories, want %d", at, len(got), intact)
		}
		for bit := range 8 {
			flipped := bytes.Clone(data)
			flipped[at] ^= 1 << bit
			if got, err := read(bytes.NewReader(flipped), 1<<12); !equal(got, all[:intact]) || err == nil {
				t.Fatalf("bit %d of byte %d: %d histories and the error %v, want %d", bit, at, len(got), err, intact)
			}
		}
	}
}

func TestV2_AHistoryIsOnlyForItsOwnPosition(t *testing.T) {
	h := sample(2)
	if _, err := h.For(h.At); err != nil {
		t.Fatal(err)
	}
	for name, change := range map[string]func(*Position){
		"cluster": func(p *Position) { p.Cluster = "other" },
		"node":    func(p *Position) { p.Node = "other" },
		"shard":   func(p *Position) { p.Shard++ },
		"replica": func(p *Position) { p.Replica++ },
		"slots":   func(p *Position) { p.Slots.To-- },
		"index":   func(p *Position) { p.Index-- },
		"term":    func(p *Position) { p.Term++ },
		"version": func(p *Position) { p.Version++ },
	} {
		at := h.At
		change(&at)
		if _, err := h.For(at); err == nil {
			t.Errorf("the history is accepted for another %s", name)
		}
	}
}

func bufferOf(h History) *changes.Buffer {
	share := new(atomic.Int64)
	share.Store(1 << 30)
	contents, _ := h.For(h.At)
	return changes.Restore(share, contents)
}

func TestV2_OnlyABufferThatEndsAtThePositionIsSaved(t *testing.T) {
	want := sample(2)
	early := want
	early.At.Version, early.Entries = 11, want.Entries[:1]
	stopping := func() *changes.Buffer {
		b := bufferOf(early)
		b.Preserve()
		b.End(kverr.Closed)
		return b
	}

	b := stopping()
	if _, ok := Of(b, want.At); ok {
		t.Error("a buffer that lacks the last changes is saved")
	}
	b.Append([]changes.Entry{changes.NewEntry(want.Entries[1], nil)}, want.At.Version)
	if got, _ := Of(b, want.At); !reflect.DeepEqual(got, want) {
		t.Errorf("with changes that were applied during the stop: got %+v, want %+v", got, want)
	}
	if _, err := b.Reader(want.Floor, false); !errors.Is(err, kverr.Closed) {
		t.Errorf("a reader of the stopped buffer gets %v", err)
	}

	split := early.At
	split.Slots.To = 200
	if _, ok := Of(stopping(), split); ok {
		t.Error("the buffer from before a split is saved")
	}
	b = stopping()
	b.Reset(want.At.Version)
	if _, ok := Of(b, want.At); ok {
		t.Error("the buffer from before a discard or snapshot is saved")
	}
	b = bufferOf(want)
	b.End(kverr.Closed)
	b.Preserve()
	if _, ok := Of(b, want.At); ok {
		t.Error("a buffer that has discarded its entries is saved")
	}
}

// FuzzDecode bypasses the checksum. Whatever is accepted must survive a round trip, and a watch of it
// must get rising versions.
func FuzzDecode(f *testing.F) {
	file, _ := fileOf(sample(2))
	f.Add(file)
	f.Add(appendHistory(nil, sample(2)))
	f.Fuzz(func(t *testing.T, data []byte) {
		_, _ = read(bytes.NewReader(data), 1<<16) // it must not panic
		h, err := decodeHistory(data)
		if err != nil {
			return
		}
		if again, err := decodeHistory(appendHistory(nil, h)); err != nil || !reflect.DeepEqual(again, h) {
			t.Fatalf("%+v became %+v, %v", h, again, err)
		}
		reader, err := bufferOf(h).Reader(h.Floor, false)
		if err != nil {
			t.Fatal(err)
		}
		entries, err := reader.Take(1 << 40)
		if err != nil || len(entries) != len(h.Entries) || reader.UpTo() != h.At.Version {
			t.Fatalf("a watch of %+v got %d entries up to version %d, and %v", h, len(entries), reader.UpTo(), err)
		}
		last := h.Floor
		for _, entry := range entries {
			if entry[0].Version <= last {
				t.Fatalf("version %d follows %d", entry[0].Version, last)
			}
			last = entry[len(entry)-1].Version
		}
	})
}
