package history

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"
)

func every() []Op {
	yes, before := true, "old"
	return []Op{
		{Client: 1, Kind: Put, Shard: 2, Key: "k", Value: "a<b", Version: 7, Call: 1, Return: 2, Outcome: Done, If: IfVersion, OfVersion: 6, TTL: time.Second},
		{Client: 1, Kind: Get, Key: "k", Value: "a<b", Version: 7, View: 9, Outcome: Done, Level: Bounded, Bound: time.Second, Session: 3, By: "follower", Node: "n1"},
		{Kind: Put, Key: "k", Value: "b", Outcome: Refused, If: IfAbsent, Version: 7, Error: "condition failed"},
		{Kind: Txn, Leaves: []Leaf{{Kind: Append, Key: "x", Value: "1"}, {Kind: Get, Key: "x", List: []string{"1"}, Version: 1}, {Kind: Add, Key: "a", Delta: -3, Sum: 4}}, Outcome: Unknown},
		{Kind: Scan, From: "a", To: "b", Order: BySlot, Reverse: true, Limit: 4, Resumed: 1, Items: []Item{{Shard: 2, Key: "a1", Value: "v", Version: 3}}, Outcome: Done},
		{Kind: Watch, Watch: 2, Resumes: 1, Ranges: [][2]string{{"a", "b"}}, Only: []EventType{EventPut}, Outcome: Done},
		{Kind: Changes, Watch: 2, Shard: 2, Version: 8, Events: []Event{{Type: EventPut, Key: "k", Value: "c", Previous: &before, Created: &yes}}, Outcome: Done},
		{Kind: Acquire, Key: "lock", Token: 5, TTL: time.Second, Outcome: Done},
		{Kind: Add, Key: "n", Delta: 1, Sum: 3, Outcome: Done},
		{Kind: Put, Key: "k", KeepTTL: true, Outcome: NotApplied, Error: "internal error", Strange: true},
		{Client: 1, Kind: Get, Key: "k", Value: "a<b", Version: 7, AsOf: 9, Outcome: Done, By: "lease"},
		{Kind: Put, Key: "k", Value: "d", Outcome: Done, If: IfValue, OfValue: "c", Port: "redis", Form: "pipeline", Position: 2},
	}
}

// No field may get lost on the way: every one is set in some operation.
func TestFilesKeepEveryField(t *testing.T) {
	ops := every()
	for _, f := range reflect.VisibleFields(reflect.TypeFor[Op]()) {
		set := false
		for i := range ops {
			set = set || !reflect.ValueOf(ops[i]).FieldByIndex(f.Index).IsZero()
		}
		if !set {
			t.Errorf("no operation of this test has %s", f.Name)
		}
	}
	path := filepath.Join(t.TempDir(), "history.ndjson")
	if err := WriteFile(path, ops); err != nil {
		t.Fatal(err)
	}
	got, err := ReadFile(path)
	if err != nil || !reflect.DeepEqual(got, ops) {
		t.Errorf("%v, got\n%+v, want\n%+v", err, got, ops)
	}
}

func TestOneLineAnOperation(t *testing.T) {
	var b bytes.Buffer
	w := NewWriter(&b)
	w.Add(Op{Client: 1, Kind: Get, Key: "k", Call: 5, Return: 9, Outcome: Done})
	if err := w.Flush(); err != nil {
		t.Fatal(err)
	}
	if want := `{"client":1,"kind":"get","key":"k","call":5,"return":9,"outcome":"done"}` + "\n"; b.String() != want {
		t.Errorf("got %s want %s", &b, want)
	}
}

func TestReadTellsOfDamage(t *testing.T) {
	read := func(text string) (n int, err error) {
		for _, err := range Read(strings.NewReader(text)) {
			if err != nil {
				return n, err
			}
			n++
		}
		return n, nil
	}
	line := `{"client":1,"kind":"get","call":5,"return":9,"outcome":"done"}` + "\n"
	if n, err := read(line + line); n != 2 || err != nil {
		t.Errorf("%d operations, %v", n, err)
	}
	if n, err := read(line + line[:20]); n != 1 || !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("cut off: %d operations, %v", n, err)
	}
	for _, word := range []string{`"kind":"get"`, `"outcome":"done"`} {
		if n, err := read(line + strings.Replace(line, word, word[:len(word)-1]+`x"`, 1)); n != 1 || err == nil {
			t.Errorf("%s misspelt: %d operations, %v", word, n, err)
		}
	}
	if n, err := read(line + `{"clint":1}`); n != 1 || err == nil {
		t.Errorf("unknown field: %d operations, %v", n, err)
	}
}

type failing struct{}

func (failing) Write([]byte) (int, error) { return 0, io.ErrClosedPipe }

func TestAFailedWriteIsTold(t *testing.T) {
	w := NewWriter(failing{})
	for range 1000 {
		w.Add(Op{Kind: Put, Value: strings.Repeat("x", 1000)})
	}
	if err := w.Flush(); !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("flush: %v", err)
	}
}

func TestRecordingConcurrently(t *testing.T) {
	var r Recorder
	var b bytes.Buffer
	w := NewWriter(&b)
	var all sync.WaitGroup
	for c := range 8 {
		all.Go(func() {
			for i := range 100 {
				op := Op{Client: c, Kind: Put, Key: fmt.Sprint(i), Outcome: Done}
				r.Add(op)
				w.Add(op)
			}
		})
	}
	all.Wait()
	if err := w.Flush(); err != nil || len(r.Ops()) != 800 {
		t.Fatalf("%v, %d kept", err, len(r.Ops()))
	}
	written, next := 0, map[int]int{}
	for op, err := range Read(&b) {
		if err != nil || op.Key != fmt.Sprint(next[op.Client]) {
			t.Fatalf("client %d: %s after %d, %v", op.Client, op.Key, next[op.Client], err)
		}
		next[op.Client]++
		written++
	}
	if written != 800 {
		t.Fatalf("%d written", written)
	}
	before := r.Ops()
	r.Add(Op{Kind: Get})
	if _ = append(before, Op{Kind: Delete}); len(before) != 800 || r.Ops()[800].Kind != Get {
		t.Error("what was given out and what is added are the same memory")
	}
}

func TestOperationsAreReadable(t *testing.T) {
	want := []string{
		`[1ns 2ns] client 1: put k="a<b" if version 6 shard 2 version 7 ttl 1s, done`,
		`[0s 0s] client 1: get k="a<b" bounded 1s session 3 version 7 view 9 by the follower n1, done`,
		`[0s 0s] client 0: put k="b" if absent version 7, refused: condition failed`,
		`[0s 0s] client 0: txn (append x 1) (r x [1]) (add a -3: 4), unknown`,
		`[0s 0s] client 0: scan 1 items a1="v" v3, done`,
		`[0s 0s] client 0: watch watch 2, done`,
		`[0s 0s] client 0: changes watch 2 shard 2 version 8 1 events put k="c", done`,
		`[0s 0s] client 0: acquire lock token 5 ttl 1s, done`,
		`[0s 0s] client 0: add n +1: 3, done`,
	}
	for i, op := range every()[:len(want)] {
		if got := op.String(); got != want[i] {
			t.Errorf("got  %s\nwant %s", got, want[i])
		}
	}
}
