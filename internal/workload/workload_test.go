package workload

import (
	"bytes"
	"compress/flate"
	"context"
	"math"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/clock"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
)

const draws = 100_000

func frequencies(d Distribution, n int) []int {
	g, counts := NewGenerator(NewKeys(d, n), Mix{}, 1, 0), make([]int, n)
	for range draws {
		_, key := g.Next()
		counts[key]++
	}
	return counts
}

func TestUniformKeys(t *testing.T) {
	if counts := frequencies(Uniform, 100); slices.Min(counts) < 850 || slices.Max(counts) > 1150 {
		t.Errorf("keys were chosen %d to %d times, want about 1000", slices.Min(counts), slices.Max(counts))
	}
}

func TestZipfianKeysFollowTheLaw(t *testing.T) {
	const n = 10_000
	counts, keys := frequencies(Zipfian, n), NewKeys(Zipfian, n)
	var total, got, want float64
	for rank := range n {
		total += math.Pow(float64(rank+1), -theta)
	}
	if math.Abs(zeta(n)-total) > 1e-6 {
		t.Errorf("zeta is %v, want %v", zeta(n), total)
	}
	for rank := range uint64(n) {
		got += float64(counts[keys.scramble(rank)]) / draws
		want += math.Pow(float64(rank+1), -theta) / total
		if math.Abs(got-want) > 0.02 {
			t.Fatalf("ranks up to %d have a share of %.3f, want %.3f", rank, got, want)
		}
	}
}

func TestZipfianReachesEveryKey(t *testing.T) {
	for _, n := range []int{1, 2, 3, 10, 64, 210} {
		if key := slices.Index(frequencies(Zipfian, n), 0); key >= 0 {
			t.Errorf("key %d of %d was never chosen", key, n)
		}
	}
}

func TestMixes(t *testing.T) {
	for name, want := range map[string][3]float64{
		"put": {Put: 1}, "get": {Get: 1}, "95/5": {Get: 0.95, Put: 0.05},
		"A": {Get: 0.5, Put: 0.5}, "ycsb-b": {Get: 0.95, Put: 0.05}, "c": {Get: 1}, "F": {Get: 0.5, ReadModifyWrite: 0.5},
	} {
		mix, err := ParseMix(name)
		if err != nil {
			t.Fatal(err)
		}
		g := NewGenerator(NewKeys(mix.Distribution, 10), mix, 1, 0)
		var got [3]float64
		for range draws {
			op, _ := g.Next()
			got[op] += 1.0 / draws
		}
		if !slices.EqualFunc(got[:], want[:], func(a, b float64) bool { return math.Abs(a-b) < 0.01 }) {
			t.Errorf("%s: got shares %.3f, want %v", name, got, want)
		}
	}
	for _, name := range []string{"", "D", "100", "90/5", "105/-5"} {
		if _, err := ParseMix(name); err == nil {
			t.Errorf("%q was accepted", name)
		}
	}
}

func TestSeedAndCallerDecide(t *testing.T) {
	draw := func(seed uint64, caller int) (keys [20]int) {
		g := NewGenerator(NewKeys(Zipfian, 1000), Mix{}, seed, caller)
		for i := range keys {
			_, keys[i] = g.Next()
		}
		return keys
	}
	if first := draw(1, 0); first != draw(1, 0) || first == draw(2, 0) || first == draw(1, 1) {
		t.Error("the keys must depend on the seed and the caller, and on nothing else")
	}
}

func TestValuesDoNotCompress(t *testing.T) {
	var packed bytes.Buffer
	w, _ := flate.NewWriter(&packed, flate.BestCompression)
	value, size := make([]byte, 251), 0
	for caller := range 4 {
		values := NewValues(1, caller)
		for range 20 {
			n, _ := w.Write(values.Fill(value))
			size += n
		}
	}
	if err := w.Close(); err != nil || packed.Len() < size {
		t.Errorf("%d bytes were compressed to %d: %v", size, packed.Len(), err)
	}
}

func TestSchedule(t *testing.T) {
	const ms = time.Millisecond
	for name, tc := range map[string]struct {
		first, others, limit time.Duration // how long operations take, and when the context ends
		sent, late, unsent   int
	}{
		"the caller keeps up":        {ms, ms, time.Hour, 100, 0, 0},
		"a stall delays its backlog": {95 * ms, 0, time.Hour, 100, 9, 0},
		"the caller is too slow":     {40 * ms, 40 * ms, time.Hour, 25, 24, 75},
		"the run is interrupted":     {ms, ms, 505 * ms, 51, 0, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), tc.limit)
			defer cancel()
			s := NewSchedule(time.Now(), time.Second, 100)
			sent, late, took := 0, 0, tc.first
			for due, ok := s.Wait(ctx); ok; due, ok = s.Wait(ctx) {
				if sent++; time.Since(due) > 0 {
					late++
				}
				_ = clock.Sleep(ctx, took)
				took = tc.others
			}
			if unsent := int(s.Unsent(time.Now())); sent != tc.sent || late != tc.late || unsent != tc.unsent {
				t.Errorf("%s: %d sent, %d late, %d unsent; want %d, %d, %d", name, sent, late, unsent, tc.sent, tc.late, tc.unsent)
			}
		})
	}
}
