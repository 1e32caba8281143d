package flood

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/cluster/local"
	"github.com/ringfort/ringfort/internal/certs"
	"github.com/ringfort/ringfort/internal/platform"
	"github.com/ringfort/ringfort/shardmap"
	"github.com/ringfort/ringfort/tests/harness"
)

// The events that the flooder counts for each protocol.
const (
	offered = iota
	served
	refused
	redirected
	dialed
	numEvents
)

// flooder is the application that ignores its limits.
type flooder struct {
	certs  *certs.Set
	token  string
	counts [len(protocols)][numEvents]atomic.Int64
}

func (f *flooder) start(c *harness.Cluster) (stop func()) {
	nodes, err := c.Processes()
	harness.Check(c.T, err)
	keys := keysByLeader(c)
	ctx, cancel := context.WithCancel(c.T.Context())
	var running sync.WaitGroup
	stop = func() { cancel(); running.Wait() }
	c.T.Cleanup(stop)
	for i := range *factor * *maxConns {
		if i == *maxConns {
			harness.Pause(ctx, 2*time.Second) // so that every protocol has its part of the allowed connections
		}
		for _, node := range nodes {
			p := i % len(protocols)
			w := &worker{node: node, keys: keys[node.Name], tls: f.certs.Client("127.0.0.1"), token: f.token, counts: &f.counts[p], sent: i}
			if i%2 == 0 {
				w.tls.Certificates = nil // otherwise the node ignores the token
			}
			running.Go(func() { w.run(ctx, protocols[p].open) })
		}
		harness.Pause(ctx, *timeout/time.Duration(*factor**maxConns)) // or all would time out together
	}
	return stop
}

// keysByLeader gives each node keys that it leads, so that an admitted request is not merely redirected.
func keysByLeader(c *harness.Cluster) map[string][]string {
	keys := make(map[string][]string)
	for _, shard := range c.DataShards() {
		for i := range keyCount {
			key := fmt.Sprint("greedy/", i)
			if slot := shardmap.SlotOf([]byte(key)); shard.From <= slot && slot < shard.To {
				keys[shard.Leader.Name] = append(keys[shard.Leader.Name], key)
			}
		}
	}
	if len(keys) != nodeCount || keys[""] != nil {
		c.T.Fatal("every node must lead a shard, and every shard must have a leader")
	}
	return keys
}

// rates are events per second and node.
type rates struct {
	byProtocol [len(protocols)][numEvents]float64
	total      [numEvents]float64
	cores      float64 // that the flooder itself used
}

// during returns what the flood achieves while work runs.
func (f *flooder) during(work func()) (r rates) {
	for p := range protocols {
		for event := range numEvents {
			f.counts[p][event].Store(0)
		}
	}
	cpu, began := platform.CPUTime(), time.Now()
	work()
	seconds := time.Since(began).Seconds()
	r.cores = (platform.CPUTime() - cpu).Seconds() / seconds
	for p := range protocols {
		for event := range numEvents {
			r.byProtocol[p][event] = float64(f.counts[p][event].Load()) / seconds / nodeCount
			r.total[event] += r.byProtocol[p][event]
		}
	}
	return r
}

// worker has one connection at a time.
type worker struct {
	node   local.NodeStatus
	keys   []string
	tls    *tls.Config
	token  string
	counts *[numEvents]atomic.Int64
	sent   int
}

func (w *worker) run(ctx context.Context, open opener) {
	for ctx.Err() == nil {
		w.counts[dialed].Add(1)
		w.flood(ctx, open)
	}
}

// flood uses one connection until it fails or stays silent for the timeout. After the first answer, it
// sends at a fixed rate however many requests are unanswered.
func (w *worker) flood(ctx context.Context, open opener) {
	var receiving sync.WaitGroup
	defer receiving.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	silence := time.AfterFunc(*timeout, cancel)
	defer silence.Stop()
	conn, err := open(w, ctx)
	if err != nil || conn.send(w.next(1)) != nil || conn.receive() != nil {
		return
	}
	receiving.Go(func() {
		defer cancel()
		for silence.Reset(*timeout); conn.receive() == nil; {
			silence.Reset(*timeout)
		}
	})
	interval := time.Second * time.Duration(*maxConns) / time.Duration(len(protocols)**each**maxRate)
	for due := time.Now(); harness.Pause(ctx, time.Until(due)); {
		n := min(maxBatch, 1+int(time.Since(due)/interval))
		if conn.send(w.next(n)) != nil {
			return
		}
		w.counts[offered].Add(int64(n))
		due = due.Add(time.Duration(n) * interval)
	}
}

// maxBatch bounds how many overdue requests are sent together.
const maxBatch = 100

type request struct {
	key   string
	write bool
}

func (w *worker) next(n int) []request {
	batch := make([]request, n)
	for i := range batch {
		w.sent++
		batch[i] = request{w.keys[w.sent/writeEvery%len(w.keys)], w.sent%writeEvery == 0}
	}
	return batch
}

// count takes the text of a request's error, and returns an error if the connection should be replaced.
func (w *worker) count(problem string) error {
	switch {
	case problem == "":
		w.counts[served].Add(1)
	case strings.Contains(problem, "--max-rate"):
		w.counts[refused].Add(1)
	case strings.HasPrefix(problem, "MOVED"):
		w.counts[redirected].Add(1)
	default:
		return errors.New(problem)
	}
	return nil
}
