package torture

import (
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/ringfort/ringfort/internal/testing/faults"
	"github.com/ringfort/ringfort/tests/fault"
	"github.com/ringfort/ringfort/tests/lines"
)

func planned(t *testing.T, seed uint64) (Options, plan) {
	t.Helper()
	o := Options{Nodes: 5, Duration: 5 * time.Minute, Seed: seed, Dir: "d"}
	if err := o.Validate(); err != nil {
		t.Fatal(err)
	}
	return o, drawPlan(o)
}

func TestAPlanIsFixedByItsSeed(t *testing.T) {
	for seed := range uint64(20) {
		_, a := planned(t, seed)
		if _, b := planned(t, seed); !reflect.DeepEqual(a, b) {
			t.Fatalf("seed %d gives two plans", seed)
		}
	}
	_, a := planned(t, 1)
	if _, b := planned(t, 2); reflect.DeepEqual(a, b) {
		t.Error("seeds 1 and 2 give one plan")
	}
}

// Five minutes have every kind, in three sequences that do not go past the end, and name
// nodes that there are.
func TestAPlanHasEveryKind(t *testing.T) {
	for seed := range uint64(20) {
		o, p := planned(t, seed)
		seen := make(map[fault.Kind]bool)
		if len(p.sequences) != o.AtOnce {
			t.Fatalf("seed %d: %d sequences", seed, len(p.sequences))
		}
		for _, steps := range p.sequences {
			end := time.Duration(0)
			for _, s := range steps {
				seen[s.Kind] = true
				if s.At < end || s.At >= o.Duration-calm || s.For < 0 {
					t.Errorf("seed %d: %v, after a step that ends at %s", seed, s, end)
				}
				end = s.End()
				if len(s.Nodes) == 0 || slices.Min(s.Nodes) < 0 || slices.Max(s.Nodes) >= o.Nodes {
					t.Errorf("seed %d: nodes of %v", seed, s)
				}
			}
		}
		for _, k := range fault.ProcessKinds() {
			if !seen[k] {
				t.Errorf("seed %d: no %s in five minutes", seed, k)
			}
		}
	}
}

// hears says which nodes hear each other under the wants of a fault, both ways.
func hears(wants map[int]want, nodes int) [][]bool {
	h := make([][]bool, nodes)
	for a := range h {
		h[a] = make([]bool, nodes)
		for b := range h[a] {
			// What a sends to b is held at a, on what a dialled, or at b, on what b dialled.
			h[a][b] = a == b || !wants[a].links[b].HoldOut && !wants[b].links[a].HoldIn
		}
	}
	return h
}

func TestPartitionsAreWhatTheyAreCalled(t *testing.T) {
	const nodes = 5
	in := &injector{nodes: &processes{states: make([]nodeState, nodes)}}
	rng := rand.New(rand.NewPCG(1, 1))
	perm := []int{3, 0, 4, 1, 2}
	// How many others each node of perm hears, and is heard by.
	for _, c := range []struct {
		kind fault.Kind
		at   []int
		want []int
	}{
		{fault.Isolate, []int{3}, []int{0, 3, 3, 3, 3}},
		{fault.Halves, perm, []int{1, 1, 2, 2, 2}},
		{fault.Ring, perm, []int{2, 2, 2, 2, 2}},
		{fault.Bridge, perm, []int{4, 2, 2, 2, 2}},
	} {
		h := hears(in.wants(rng, &fault.Step{Kind: c.kind, Nodes: c.at}), nodes)
		for i, a := range perm {
			heard, hearing := -1, -1
			for b := range nodes {
				if h[a][b] {
					heard++
				}
				if h[b][a] {
					hearing++
				}
			}
			if heard != c.want[i] || hearing != c.want[i] {
				t.Errorf("%s: node %d is heard by %d and hears %d, want %d", c.kind, a, heard, hearing, c.want[i])
			}
		}
	}
	h := hears(in.wants(rng, &fault.Step{Kind: fault.OneWay, Nodes: []int{1, 4}}), nodes)
	if h[1][4] || !h[4][1] || !h[1][2] {
		t.Errorf("one-way from 1 to 4: %v", h)
	}
}

func TestFaultsOfANodeAddUp(t *testing.T) {
	peers := []faults.Peer{{Address: "a:1", Gossip: "a:2"}, {Address: "b:1", Gossip: "b:2"}, {Address: "c:1", Gossip: "c:2"}}
	full := int64(0)
	got := merge(map[int]want{
		1: {links: map[int]faults.Link{1: {HoldOut: true, DelayMS: 10}}},
		2: {links: map[int]faults.Link{1: {HoldIn: true, DelayMS: 5, RateKiB: 7}, 2: {DropPercent: 3}}},
		3: {set: faults.Set{Clock: faults.Clock{OffsetMS: 5}, Disk: faults.Disk{FreeBytes: &full}}},
		4: {set: faults.Set{Clock: faults.Clock{OffsetMS: -2}, StallApplyMS: 4, BlockLog: true}},
	}, peers)
	both := faults.Link{HoldOut: true, HoldIn: true, DelayMS: 10, RateKiB: 7}
	want := faults.Set{
		Links:        map[string]faults.Link{"b:1": both, "b:2": both, "c:1": {DropPercent: 3}, "c:2": {DropPercent: 3}},
		Clock:        faults.Clock{OffsetMS: 3},
		Disk:         faults.Disk{FreeBytes: &full},
		StallApplyMS: 4, BlockLog: true,
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("merged: %+v\nwant %+v", got, want)
	}
	if err := got.Validate(); err != nil {
		t.Error(err)
	}
}

func TestOptionsThatMakeNoSense(t *testing.T) {
	for name, change := range map[string]func(*Options){
		"two nodes":       func(o *Options) { o.Nodes = 2 },
		"ten nodes":       func(o *Options) { o.Nodes = 10 },
		"no time":         func(o *Options) { o.Duration = time.Second },
		"two days":        func(o *Options) { o.Duration = 48 * time.Hour },
		"four faults":     func(o *Options) { o.AtOnce = 4 },
		"no directory":    func(o *Options) { o.Dir = "" },
		"strange work":    func(o *Options) { o.Workloads = []string{"sleep"} },
		"too many hands":  func(o *Options) { o.Workers = 1000 },
		"nobody's shards": func(o *Options) { o.Shards = -1 },
	} {
		o := Options{Nodes: 3, Duration: time.Minute, Dir: "d"}
		change(&o)
		if err := o.Validate(); err == nil {
			t.Errorf("%s: no error", name)
		}
	}
}

// Whether a fault struck is read off counters that there are.
func TestSignsAreCounters(t *testing.T) {
	there := counts(faults.Struck{})
	for kind, names := range signs {
		for _, name := range names {
			if _, ok := there[name]; !ok {
				t.Errorf("%s: nodes count no %s", kind, name)
			}
		}
	}
	in := &injector{nodes: &processes{states: make([]nodeState, 5)}}
	rng := rand.New(rand.NewPCG(1, 1))
	for _, k := range append(fault.ProcessKinds(), fault.ClockRate) {
		step := drawStep(rng, k, 5)
		if len(in.wants(rng, &step)) > 0 && len(signs[k]) == 0 {
			t.Errorf("%s is injected, and nothing tells that it struck", k)
		}
	}
}

// While all nodes are down there is no connection to reset.
func TestAResetOfNothingIsNotCounted(t *testing.T) {
	in := &injector{nodes: &processes{}, lines: &lines.Lines{}, tally: &fault.Tally{}}
	end, err := in.inject(t.Context(), rand.New(rand.NewPCG(1, 1)), &fault.Step{Kind: fault.Reset, Nodes: []int{0}})
	if err != nil {
		t.Fatal(err)
	}
	if struck, err := end(t.Context()); struck || err != nil {
		t.Errorf("struck: %t, %v", struck, err)
	}
}

func TestWhatFaultsDidBetweenReports(t *testing.T) {
	before := map[int]faults.Struck{0: {SyncsHung: 5, ClockJumps: 1}, 1: {SyncsHung: 9}}
	after := map[int]faults.Struck{0: {SyncsHung: 7, ClockJumps: 1}, 1: {SyncsHung: 2, ClockJumps: 1}, 2: {SyncsHung: 4}}
	got := injectedBetween(before, after)
	if got["syncs_hung"] != 2+2+4 || got["clock_jumps"] != 1 {
		t.Errorf("%v", got)
	}
}
