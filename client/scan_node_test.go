package client

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/client/internal/health"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/shardmap"
)

// warmUp scans until the client has connected to every node.
func (m *model) warmUp(t *testing.T, c *Client) {
	for range len(m.w.nodes) + 1 {
		keysOf(t, c.Scan(within(t, time.Minute), Prefix("nothing"), Piecewise()))
		synctest.Wait()
	}
	m.cost()
}

func TestScanCostDoesNotDependOnShards(t *testing.T) {
	const rows, valueBytes, itemBytes, shardBytes = 1000, 200, 230, 14
	for _, tc := range []struct{ nodes, shards, factor, requests int }{{3, 6, 3, 1}, {3, 256, 3, 1}, {6, 6, 3, 2}, {5, 255, 1, 5}} {
		t.Run(fmt.Sprintf("%+v", tc), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				m := newPlacedModel(t, tc.nodes, tc.shards, tc.factor)
				m.streams.page = 1000
				c, ctx := m.w.open("n1:7400"), within(t, time.Minute)
				keys := numbered("row/%05d", rows)
				var pairs []KV
				for _, key := range keys {
					pairs = append(pairs, KV{key, make([]byte, valueBytes)})
				}
				if _, err := c.PutMany(ctx, pairs); err != nil {
					t.Fatal(err)
				}
				check := func(name string, right bool, items int) {
					t.Helper()
					synctest.Wait()
					requests, sent := m.cost()
					if most := items*itemBytes + tc.shards*shardBytes + 200; !right || requests != tc.requests || sent > most {
						t.Errorf("%s: correct: %v; %d requests, want %d; %d bytes, want at most %d", name, right, requests, tc.requests, sent, most)
					}
				}
				check("no keys", len(keysOf(t, c.Scan(ctx, Prefix("none/"), Piecewise()))) == 0, 0)
				check("a page", slices.Equal(keysOf(t, c.Scan(ctx, Prefix("row/"), Limit(100), Piecewise())), keys[:100]), min(100*tc.requests, 170))
				check("all", slices.Equal(keysOf(t, c.Scan(ctx, Prefix("row/"), Piecewise())), keys), rows)
				check("few by slot", slices.Equal(keysOf(t, c.Scan(ctx, Prefix("row/0001"), BySlot(), Reverse(), Piecewise())), reversed(bySlot(keys[10:20]))), 10)
				check("a short page by slot", slices.Equal(keysOf(t, c.Scan(ctx, Prefix("row/0001"), BySlot(), Limit(10), Piecewise())), bySlot(keys[10:20])), 10)
				check("a listing", slices.Equal(namesOf(t, c.List(ctx, "", "/", Piecewise())), []string{"row/ *"}), 1)
				n, err := c.Count(ctx, Prefix("row/"), Piecewise())
				check("a count", err == nil && n == rows, 0)
				n, err = c.DeleteRange(ctx, Prefix("row/0001"), nil)
				check("a delete", err == nil && n == 10, 2)
			})
		})
	}
}

func TestLargeSelectionsFallBackToSlotOrder(t *testing.T) {
	bubble(t, func(t *testing.T) {
		m := newPlacedModel(t, 2, 4, 1)
		m.streams.page = 1000
		c, ctx := m.w.open("n1:7400"), within(t, time.Minute)
		keys := m.fill(t, c, numbered("k%04d", 1000)...)
		var report ScanReport
		got := keysOf(t, c.Scan(ctx, Prefix("k0"), BySlot(), WithReport(&report), Piecewise()))
		if !slices.Equal(got, bySlot(keys)) || report.Items != 1000 || report.Resumed != 0 || report.Streams != 2+4 {
			t.Errorf("%d keys, %+v", len(got), report)
		}
		got = keysOf(t, c.Scan(ctx, Prefix("k000"), BySlot(), Limit(9), WithReport(&report), Piecewise()))
		if !slices.Equal(got, bySlot(keys[:10])[:9]) || report.Items != 9 {
			t.Errorf("with one key more than the limit: %q, %+v", got, report)
		}
		var fractions []float64
		n, err := c.DeleteRange(ctx, Prefix("k0"), func(p DeleteProgress) { fractions = append(fractions, p.Fraction) })
		if err != nil || n != 1000 || len(fractions) != 3 || fractions[0] < 0.4 || fractions[0] > 0.6 || !slices.IsSorted(fractions) || fractions[2] != 1 {
			t.Errorf("deleted %d: %v, progress %v", n, err, fractions)
		}
		const many = smallCountItems + 100
		m.mu.Lock()
		for _, key := range numbered("m%04d", many) { // too many for the model to put quickly
			for _, replica := range m.shardOf(slotOf(key)).replicas {
				replica.data[key] = modelValue{version: 1}
			}
		}
		m.mu.Unlock()
		if n, err := c.Count(ctx, Prefix("m"), WithReport(&report), Piecewise()); err != nil || n != many || report.Items != many || report.Streams != 2+4 {
			t.Errorf("counted %d of %d: %v, %+v", n, many, err, report)
		}
	})
}

// A node that has more than its likely share of a page continues in the same snapshot.
func TestSkewedPageIsOneSnapshot(t *testing.T) {
	bubble(t, func(t *testing.T) {
		m := newPlacedModel(t, 4, 4, 1)
		c := m.w.open("n1:7400")
		keys := m.fill(t, c, numbered("{tag}%03d", 120)...)
		var report ScanReport
		got := keysOf(t, c.Scan(within(t, time.Minute), All(), Limit(100), WithReport(&report), Piecewise()))
		if !slices.Equal(got, keys[:100]) || report.Streams != 4 || report.Resumed != 0 {
			t.Errorf("%d keys, %+v", len(got), report)
		}
	})
}

func TestScansSpreadOverHealthyNodes(t *testing.T) {
	bubble(t, func(t *testing.T) {
		m := newPlacedModel(t, 3, 6, 3)
		c := m.w.open("n1:7400")
		keys := m.fill(t, c, numbered("k%02d", 30)...)
		m.warmUp(t, c)
		scans := func() []int {
			for range 12 {
				if got := keysOf(t, c.Scan(within(t, time.Minute), All(), Piecewise())); !slices.Equal(got, keys) {
					t.Fatalf("got %q", got)
				}
			}
			defer m.cost()
			return slices.Clone(m.requests)
		}
		if got := scans(); !slices.Equal(got, []int{4, 4, 4}) {
			t.Errorf("requests by node: %v", got)
		}
		m.refuses = func(node int, s *modelShard) bool { return node == 1 && s.record.Shard%2 == 0 }
		if got := scans(); got[1] != 1 || got[0]+got[2] != 12 {
			t.Errorf("requests while the second node refuses some shards: %v", got)
		}
		m.refuses = nil
		time.Sleep(health.RefusingFor)
		m.w.nodes[2].down()
		synctest.Wait()
		if got := scans(); got[0] == 0 || got[1] == 0 || got[0]+got[1] != 12 {
			t.Errorf("requests while the third node is down: %v", got)
		}
	})
}

func TestAParallelScanUsesEveryLeader(t *testing.T) {
	bubble(t, func(t *testing.T) {
		m := newPlacedModel(t, 3, 6, 3)
		for i, s := range m.shards {
			s.leader, s.term = i%3, s.term+1
		}
		c := m.w.open("n1:7400")
		keys := m.fill(t, c, numbered("k%02d", 60)...)
		m.warmUp(t, c)
		scan := func() {
			if got := keysOf(t, c.Scan(within(t, time.Minute), All(), Parallel(), Piecewise())); !slices.Equal(got, keys) {
				t.Fatalf("got %q", got)
			}
		}
		if scan(); !slices.Equal(m.requests, []int{1, 1, 1}) {
			t.Errorf("requests by node: %v", m.requests)
		}
		m.w.nodes[2].freeze()
		defer m.w.nodes[2].thaw()
		scan()
	})
}

func TestNodeScanFromFollowersAvoidsTheLeader(t *testing.T) {
	bubble(t, func(t *testing.T) {
		m := newPlacedModel(t, 3, 6, 3)
		c := m.w.open("n1:7400")
		m.fill(t, c, numbered("k%02d", 60)...)
		m.warmUp(t, c)
		for range 3 {
			keysOf(t, c.Scan(within(t, time.Minute), All(), FromFollower(), Piecewise()))
		}
		if m.requests[0] != 0 || m.requests[1]+m.requests[2] != 3 {
			t.Errorf("requests by node: %v", m.requests)
		}
	})
}

func TestNodeScansThroughTrouble(t *testing.T) {
	testtier.Require(t, testtier.Gate)
	t.Run("no node has all shards", func(t *testing.T) { scansThroughTrouble(t, withFactor(2)) })
	picky := func(t *testing.T, nodes, shards int) *model {
		m := newPlacedModel(t, nodes, shards, nodes)
		m.refuses = func(node int, s *modelShard) bool { return int(s.record.Shard)%nodes != node }
		return m
	}
	for seed := range uint64(12) {
		t.Run(fmt.Sprint("among writes, seed=", seed), func(t *testing.T) {
			bubble(t, func(t *testing.T) { scanAmongWrites(t, seed, picky) })
		})
	}
}

// The token has every shard's own version, whichever node served it, and the session follows.
func TestNodeScanKeepsTokensAndSessions(t *testing.T) {
	bubble(t, func(t *testing.T) {
		m := newPlacedModel(t, 3, 6, 3)
		c, ctx := m.w.open("n1:7400"), within(t, time.Minute)
		m.warmUp(t, c)
		m.lagging()
		writer, reader := NewSession(), NewSession()
		keys := numbered("k%02d", 30)
		for _, key := range keys {
			time.Sleep(time.Millisecond) // so that the shards have different versions
			if _, err := c.Put(ctx, key, nil, WithSession(writer)); err != nil {
				t.Fatal(err)
			}
		}
		m.refuses = func(node int, s *modelShard) bool { return node != 1+int(s.record.Shard)%2 }
		var report ScanReport
		for item, err := range c.Scan(ctx, All(), AtLeast(writer.Token()), WithSession(reader), WithReport(&report), Piecewise()) {
			if err != nil || item.Served.ShardVersion != m.shardOf(slotOf(item.Key)).lastVersion() {
				t.Fatalf("%+v, %v", item, err)
			}
			for _, s := range m.shards {
				if slot := s.record.Arc.To - 1; report.Token().at(slot) != s.lastVersion() || reader.at(slot) != s.lastVersion() {
					t.Fatalf("the token is %v, and shard %d is at %d", report.Token().ranges, s.record.Shard, s.lastVersion())
				}
			}
		}
		if int(report.Items) != len(keys) || report.Resumed != 0 || !report.Token().exact {
			t.Errorf("%+v", report)
		}
	})
}

func TestNodeScanSkipsOnlyUnavailableShards(t *testing.T) {
	bubble(t, func(t *testing.T) {
		m := newPlacedModel(t, 3, 4, 3)
		c := m.w.open("n1:7400", WithTimeout(time.Second))
		keys := m.fill(t, c, numbered("k%02d", 60)...)
		m.warmUp(t, c)
		lost := []shardmap.Arc{m.shards[1].record.Arc, m.shards[2].record.Arc}
		m.refuses = func(_ int, s *modelShard) bool { return slices.Contains(lost, s.record.Arc) }
		m.w.nodes[2].freeze() // which takes longer to notice than the timeout
		want := slices.DeleteFunc(keys, func(key string) bool { return m.refuses(0, m.shardOf(slotOf(key))) })
		for range m.w.nodes {
			var missing []shardmap.Arc
			skip := SkipUnavailable(func(slots shardmap.Arc, _ error) { missing = append(missing, slots) })
			if got := keysOf(t, c.Scan(context.Background(), All(), skip, Piecewise())); !slices.Equal(got, want) || !slices.Equal(missing, lost) {
				t.Errorf("got %q without %v", got, missing)
			}
			time.Sleep(health.RefusingFor)
		}
		var e *Error
		if _, err := c.Count(context.Background(), Prefix("k"), Piecewise()); !errors.As(err, &e) || e.Kind != ErrTimeout {
			t.Errorf("without SkipUnavailable: %v", err)
		}
	})
}

func TestNodeScanFailures(t *testing.T) {
	for kind, want := range map[kverr.Kind]error{
		kverr.Denied: ErrDenied, kverr.Unauthenticated: ErrUnauthenticated, kverr.Overloaded: ErrTimeout, kverr.Unavailable: ErrTimeout,
	} {
		bubble(t, func(t *testing.T) {
			m := newPlacedModel(t, 3, 6, 3)
			c := m.w.open("n1:7400", WithTimeout(time.Second))
			m.failScans(kind, func(*kvv1.ScanRequest, int) bool { return true })
			var err error
			for _, err = range c.List(context.Background(), "", "/", Piecewise()) {
			}
			if e, ok := errors.AsType[*Error](err); !ok || e.Kind != want || e.Op != "list" || !strings.Contains(e.Error(), "injected") {
				t.Errorf("%v: %v", kind, err)
			}
		})
	}
}

func TestNodeScanRejectsAResponseWithAGap(t *testing.T) {
	bubble(t, func(t *testing.T) {
		m := newPlacedModel(t, 1, 2, 1)
		m.w.nodes[0].ranges = func(_ *fakeNode, st kvv1.Ranges_ScanServer) error {
			return st.Send(&kvv1.NodeScanPage{Done: true, Served: &kvv1.ServedSlots{From: []uint32{0}, To: []uint32{100}, Versions: []uint64{1}}})
		}
		if _, err := m.w.open("n1:7400").Count(context.Background(), Prefix("k")); !errors.Is(err, ErrInternal) {
			t.Error(err)
		}
	})
}

// gRPC makes a stream wait while the connection is at the node's limit.
func TestOpeningAScanEndsWithinTheTimeout(t *testing.T) {
	for _, keys := range []Keys{All(), Prefix("k")} { // in slot order, and at first in key order
		bubble(t, func(t *testing.T) {
			m := newModel(t, 1, 2)
			m.w.nodes[0].down()
			m.w.nodes[0].up(grpc.MaxConcurrentStreams(1)) // which the stream of calls takes
			const timeout = 7 * time.Second
			c := m.w.open("n1:7400", WithTimeout(timeout))
			for _, ctx := range []context.Context{within(t, time.Second), context.Background()} {
				began := time.Now() // virtual time
				_, err := c.Count(ctx, keys, Piecewise())
				if !errors.Is(err, ErrTimeout) || !strings.Contains(err.Error(), "limit of concurrent streams") || time.Since(began) > timeout {
					t.Errorf("after %v: %v", time.Since(began), err)
				}
			}
		})
	}
}

// namesOf returns the keys of a listing, with " *" after each prefix.
func namesOf(t *testing.T, entries func(func(Entry, error) bool)) (names []string) {
	t.Helper()
	for e, err := range entries {
		switch {
		case err != nil:
			t.Fatal(err)
		case e.IsPrefix && (e.Value != nil || e.Version != 0), !e.IsPrefix && e.Version == 0:
			t.Fatalf("%+v", e)
		case e.IsPrefix:
			e.Key += " *"
		}
		names = append(names, e.Key)
	}
	return names
}

// Listings of random keys agree with a direct computation on every kind of cluster, also when
// streams break and when sources are read in batches.
func TestListAgainstTheDefinition(t *testing.T) {
	for name, newModel := range map[string]modelMaker{"one node": withFactor(3), "several nodes": withFactor(1)} {
		t.Run(name, func(t *testing.T) { bubble(t, func(t *testing.T) { randomListings(t, newModel(t, 3, 3)) }) })
	}
}

func randomListings(t *testing.T, m *model) {
	rng := rand.New(rand.NewPCG(35, 1))
	word := func(least, most int) (w string) {
		for range least + rng.IntN(most-least+1) {
			w += []string{"a", "b", "/", "0", "\xff"}[rng.IntN(5)]
		}
		return w
	}
	var keys []string
	for range 200 {
		keys = append(keys, word(1, 5))
	}
	c := m.w.open("n1:7400")
	slices.Sort(keys)
	keys = m.fill(t, c, slices.Compact(keys)...)
	m.streams.onPage = func(_ *fakeNode, _ *kvv1.ScanRequest, page int) error {
		if page == 2 {
			return wire.StatusFromError(kverr.New(kverr.Unavailable, "interrupted"))
		}
		return nil
	}
	for round := range 100 {
		prefix, separator, after := word(0, 1), []string{"/", "/", "\xff", "a/", ""}[rng.IntN(5)], word(0, 3)
		reverse, limit := rng.IntN(2) == 0, 1+rng.IntN(30)
		opts := []ScanOption{StartAfter(after), Limit(limit)}
		var want []string
		for _, key := range keys {
			rest, selected := strings.CutPrefix(key, prefix)
			mark := ""
			if child, _, found := strings.Cut(rest, separator); found && separator != "" {
				key, mark = prefix+child+separator, " *"
			}
			if selected && (after == "" || key != after && key < after == reverse) {
				want = append(want, key+mark)
			}
		}
		if want = slices.Compact(want); reverse {
			opts, want = append(opts, Reverse()), reversed(want)
		}
		list := c.List(within(t, time.Minute), prefix, separator, append(opts, Piecewise())...)
		if round%2 == 1 {
			list = listInBatches(c, prefix, separator, 100<<rng.IntN(6), opts)
		}
		if got, want := namesOf(t, list), want[:min(limit, len(want))]; !slices.Equal(got, want) {
			t.Fatalf("round %d, prefix %q, separator %q, after %q, reverse %v:\ngot  %q\nwant %q", round, prefix, separator, after, reverse, got, want)
		}
	}
}

// listInBatches lists with a single stream and little memory.
func listInBatches(c *Client, prefix, separator string, budget int, opts []ScanOption) func(func(Entry, error) bool) {
	return func(yield func(Entry, error) bool) {
		tree := hierarchy{len(prefix), separator}
		s, err := c.newScan(context.Background(), verbList, Prefix(prefix), append(opts, Piecewise(), tree))
		defer s.end(&err)
		if s.streams, s.budget = 1, budget; err == nil {
			err = s.merge(func(item Item, _ error) bool {
				_, isPrefix := tree.child(item.Key)
				return yield(Entry{item, isPrefix}, nil)
			})
		}
		if err != nil && err != errStop {
			yield(Entry{}, err)
		}
	}
}

func TestNodeScanLeavesANodeWithDamagedData(t *testing.T) {
	for _, failingPage := range []int{0, 1} {
		bubble(t, func(t *testing.T) {
			m := newPlacedModel(t, 3, 6, 3)
			c := m.w.open("n1:7400")
			keys := m.fill(t, c, numbered("k%02d", 30)...)
			m.warmUp(t, c)
			m.streams.page = 5
			m.streams.onPage = func(n *fakeNode, _ *kvv1.ScanRequest, page int) error {
				if n != m.w.nodes[0] && page == failingPage {
					return wire.StatusFromError(kverr.New(kverr.Internal, "checksum mismatch"))
				}
				return nil
			}
			for range m.w.nodes {
				if got := keysOf(t, c.Scan(within(t, time.Minute), All(), Piecewise())); !slices.Equal(got, keys) {
					t.Errorf("got %q", got)
				}
			}
			m.failScans(kverr.Internal, func(*kvv1.ScanRequest, int) bool { return true })
			if _, err := c.Count(within(t, time.Minute), Prefix("k"), Piecewise()); !errors.Is(err, ErrInternal) {
				t.Errorf("with damage on every node: %v", err)
			}
		})
	}
}

func TestNodeScanKeepsTheVersionsOfAnUnknownSplitApart(t *testing.T) {
	bubble(t, func(t *testing.T) {
		m := newPlacedModel(t, 1, 1, 1)
		m.w.nodes[0].ranges = func(_ *fakeNode, st kvv1.Ranges_ScanServer) error {
			halves := &kvv1.ServedSlots{From: []uint32{0, 100}, To: []uint32{100, shardmap.Slots}, Versions: []uint64{7, 9}}
			return st.Send(&kvv1.NodeScanPage{Done: true, Served: halves})
		}
		session := NewSession()
		keysOf(t, m.w.open("n1:7400").Scan(within(t, time.Minute), All(), WithSession(session), Piecewise()))
		if session.at(99) != 7 || session.at(100) != 9 {
			t.Errorf("the session has %v", session.Token().ranges)
		}
	})
}
