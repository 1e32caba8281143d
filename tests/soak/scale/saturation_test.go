package scale

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dustin/go-humanize"
	"golang.org/x/sync/errgroup"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/local"
	"github.com/ringfort/ringfort/tests/harness"
)

var (
	minutes = flag.Int("scale.minutes", 30, "how many minutes the puts go on, at least 10")
	minute  = flag.Duration("scale.minute", time.Minute, "the length of a minute, for trial runs")
	writers = flag.Int("scale.writers", 256, "concurrent puts")
	gets    = flag.Int("scale.gets", 20_000, "uniform gets whose reads are counted")
)

const (
	cacheRatio, leastCache = 200, 8 << 20
	// tolerance is how far the puts of an undisturbed minute may fall below the median.
	tolerance = 0.3
	// maxBytesPerGet bounds what the nodes read for a uniform get.
	maxBytesPerGet = 10_000
	// absentee is the node that is down for a minute. The move does not involve it.
	absentee = "n1"
)

// Three nodes that each hold the whole dataset take saturating puts. One is down for a minute, and
// later a replica moves to a fourth node.
func TestSaturation(t *testing.T) {
	needed(t, "scale-saturation")
	size := bytesOf(t, cmp.Or(*size, "5GiB"))
	c := startWithSpare(t, max(leastCache, size/cacheRatio))
	kv := c.Client(client.WithTimeout(callTimeout))
	s := &saturation{Cluster: c, data: loadDataset(t, kv, size)}
	awaitIdle(c)
	c.Must(0, "cluster", "balance-leaders")

	s.run(kv)
	for _, name := range []string{"ringfort_snapshots_received_total", "ringfort_snapshot_received_bytes_total"} {
		if n := metric(c, absentee, name); n > 0 {
			t.Errorf("%s needed a snapshot: %s is %.0f", absentee, name, n)
		}
	}
	s.checkSteadiness()
	awaitIdle(c)
	t.Logf("the first gets read %.0f bytes each", s.bytesPerGet(kv, 1)) // They open the tables.
	read := s.bytesPerGet(kv, 2)
	if t.Logf("further gets read %.0f bytes each", read); read >= maxBytesPerGet {
		t.Errorf("a get should read less than %d bytes", maxBytesPerGet)
	}
	s.data.check(t, kv)
	verify(c)
	s.wantRunning()
}

// startWithSpare forms a cluster of three nodes and adds an empty one. Eight shards suit both sizes.
func startWithSpare(t *testing.T, cache uint64) *harness.Cluster {
	dir, cfg := directory(t), today(t, 0, append([]string{"--cache-size", fmt.Sprint(cache)}, manual...)...)
	cfg.Shards = 8
	c := harness.New(t, dir, cfg)
	c.Apply(local.Config{Nodes: 4})
	return c
}

// saturation is one run of the puts.
type saturation struct {
	*harness.Cluster
	data         *dataset
	puts, failed atomic.Int64
	began        time.Time
	minutes      []tally
	disturbances []disturbance
}

// disturbance lasts from the kill of a node until it has caught up and leads again, or from the
// beginning to the end of a move. Only the minutes that overlap one are disturbed.
type disturbance struct{ from, to time.Duration }

// tally describes a minute. The gauges are the highest that any node showed.
type tally struct {
	puts, failed                          int64
	rejected, sublevels, log, pinnedBytes float64
}

func (s *saturation) run(kv *client.Client) {
	ctx, cancel := context.WithCancel(s.T.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	s.began = time.Now()
	for w := range *writers {
		running.Go(func() { s.write(ctx, kv, w) })
	}
	running.Go(func() { s.observe(ctx); cancel() })
	s.disturb(*minutes/5, absentee+" is down", s.outage)
	s.disturb(*minutes*3/5, "a replica moves", s.move)
	<-ctx.Done()
	s.wantRunning()
}

// write overwrites random keys of its own without a pause.
func (s *saturation) write(ctx context.Context, kv *client.Client, writer int) {
	random := rand.New(rand.NewPCG(uint64(s.began.UnixNano()), uint64(writer)))
	for ctx.Err() == nil {
		n := random.IntN(len(s.data.versions) / *writers)**writers + writer
		if err := s.data.overwrite(ctx, kv, n, random.Uint64()); err == nil {
			s.puts.Add(1)
		} else if ctx.Err() == nil && s.failed.Add(1) == 1 {
			s.T.Logf("the minute's first failed put: %v", err)
		}
	}
}

// disturb acts just after a minute has begun, so that as few minutes as possible are disturbed.
func (s *saturation) disturb(at int, what string, act func()) {
	harness.Pause(s.T.Context(), time.Duration(at)**minute-time.Since(s.began))
	s.wantRunning()
	from := time.Since(s.began)
	s.T.Logf("%s from %v", what, from.Round(time.Second))
	act()
	to := time.Since(s.began)
	s.T.Logf("%s until %v", what, to.Round(time.Second))
	if to > time.Duration(*minutes)**minute {
		s.T.Error("that did not end while the puts went on")
	}
	s.disturbances = append(s.disturbances, disturbance{from, to})
}

func (s *saturation) outage() {
	harness.Check(s.T, s.Kill(s.T.Context(), absentee))
	harness.Pause(s.T.Context(), *minute)
	harness.Check(s.T, s.Restart(s.T.Context(), local.Config{}, absentee))
	await(s.T, absentee+" catches up and leads again", workTimeout, func() bool {
		return s.CaughtUp(absentee) && s.Kvctl("cluster", "balance-leaders").Code == 0
	})
}

// move takes a replica from the last of its nodes to the spare, which is never the absentee.
func (s *saturation) move() {
	shard := s.DataShards()[0]
	from, to := holders(shard)
	s.Must(0, "shard", "move", fmt.Sprint(shard.ID), "--from", from[len(from)-1], "--to", to)
}

// wantRunning ends the test if a node has exited. Nothing would have started it again.
func (s *saturation) wantRunning() {
	s.T.Helper()
	nodes, err := s.Status(s.T.Context())
	harness.Check(s.T, err)
	for _, n := range nodes {
		if !n.Running() {
			s.T.Fatalf("%s has exited: %+v", n.Name, n.Exit)
		}
	}
}

// observe prints each minute when it ends. Other goroutines scrape, because a busy node may answer
// late, and the minutes must have equal lengths.
func (s *saturation) observe(ctx context.Context) {
	var gauges sampler
	var sampling sync.WaitGroup
	ctx, cancel := context.WithCancel(ctx)
	defer sampling.Wait()
	defer cancel()
	sampling.Go(func() { gauges.run(ctx, s.Cluster) })
	s.T.Log("minute    puts/s  failed  rejected  sublevels  log on a node  of it pinned")
	for m := 1; m <= *minutes && harness.Pause(ctx, time.Duration(m)**minute-time.Since(s.began)); m++ {
		now := gauges.take()
		now.puts, now.failed = s.puts.Swap(0), s.failed.Swap(0)
		s.minutes = append(s.minutes, now)
		s.T.Logf("%6d %9.0f %7d %9.0f %10.0f %14s %13s", m, float64(now.puts)/minute.Seconds(), now.failed, now.rejected,
			now.sublevels, humanize.IBytes(uint64(now.log)), humanize.IBytes(uint64(now.pinnedBytes)))
	}
}

// sampler collects the nodes' part of a tally.
type sampler struct {
	mu    sync.Mutex
	tally tally
}

func (g *sampler) run(ctx context.Context, c *harness.Cluster) {
	rejected := map[int]float64{} // by process, because a counter starts again with it
	for first := true; first || harness.Pause(ctx, *minute/12); first = false {
		nodes, _ := c.Processes() // The test fails elsewhere if it cannot read them.
		for _, n := range nodes {
			metrics, err := harness.Scrape(n.AdminAddress)
			if err != nil {
				continue // The node is down.
			}
			sum := func(name string) float64 {
				value, _ := metrics.Sum(name) // The spare node has no logs, and these figures are only printed.
				return value
			}
			before := rejected[n.PID]
			rejected[n.PID] = sum("ringfort_kv_refused_overloaded_total")
			g.mu.Lock()
			if !first {
				g.tally.rejected += rejected[n.PID] - before
			}
			g.tally.sublevels = max(g.tally.sublevels, metrics[`ringfort_pebble_l0_sublevels{db="state"}`])
			g.tally.log = max(g.tally.log, sum("ringfort_shard_log_bytes"))
			g.tally.pinnedBytes = max(g.tally.pinnedBytes, sum("ringfort_log_pinned_bytes"))
			g.mu.Unlock()
		}
	}
}

func (g *sampler) take() (taken tally) {
	g.mu.Lock()
	defer g.mu.Unlock()
	taken, g.tally = g.tally, tally{}
	return taken
}

// checkSteadiness compares the undisturbed minutes with their median.
func (s *saturation) checkSteadiness() {
	puts := map[int]float64{}
	for i, m := range s.minutes {
		from, to := time.Duration(i)**minute, time.Duration(i+1)**minute
		if !slices.ContainsFunc(s.disturbances, func(d disturbance) bool { return d.from < to && from < d.to }) {
			puts[i+1] = float64(m.puts)
		}
	}
	if len(puts) <= *minutes/2 {
		s.T.Errorf("only %d of %d minutes were undisturbed", len(puts), *minutes)
		return
	}
	sorted, undisturbed := slices.Sorted(maps.Values(puts)), slices.Sorted(maps.Keys(puts))
	median := sorted[len(sorted)/2]
	s.T.Logf("the undisturbed minutes %v have a median of %.0f puts/s, and from %.2f to %.2f times that",
		undisturbed, median/minute.Seconds(), sorted[0]/median, sorted[len(sorted)-1]/median)
	for _, m := range undisturbed {
		if median == 0 || puts[m] < (1-tolerance)*median {
			s.T.Errorf("minute %d has %.2f times the median of puts", m, puts[m]/median)
		}
	}
}

// bytesPerGet returns how many bytes the nodes read for each get of a uniformly chosen key.
func (s *saturation) bytesPerGet(kv *client.Client, seed uint64) float64 {
	random, before := rand.New(rand.NewPCG(seed, 0)), bytesRead(s.Cluster)
	group, ctx := errgroup.WithContext(s.T.Context())
	group.SetLimit(32)
	for range *gets {
		key := dataKey(random.IntN(len(s.data.versions)))
		group.Go(func() error { _, err := kv.Get(ctx, key); return err })
	}
	harness.Check(s.T, group.Wait())
	return float64(bytesRead(s.Cluster)-before) / float64(*gets)
}

// bytesRead adds up what the nodes have read with system calls. That counts reads which the page
// cache served, as a larger dataset would not allow, and also the few bytes from sockets.
func bytesRead(c *harness.Cluster) (sum int64) {
	nodes, err := c.Processes()
	harness.Check(c.T, err)
	for _, n := range nodes {
		counts, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", n.PID))
		harness.Check(c.T, err)
		var read int64
		_, err = fmt.Sscanf(string(counts), "rchar: %d", &read)
		harness.Check(c.T, err)
		sum += read
	}
	return sum
}

// awaitIdle waits until compactions and other background work have stopped reading.
func awaitIdle(c *harness.Cluster) {
	harness.Eventually(c.T, "the nodes are idle", workTimeout, func() bool {
		before := bytesRead(c)
		return harness.Pause(c.T.Context(), *minute/6) && bytesRead(c)-before < 1<<20
	})
}
