package scale

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/local"
	"github.com/ringfort/ringfort/tests/harness"
)

var (
	earlier       = flag.String("scale.before", "", "a kvnode of an earlier release, whose repairs are measured too")
	repairCallers = flag.String("scale.callers", "16,2,0", "for each repair, the number of callers that never pause; empty only loads the data")
)

const (
	repairShards = 6
	// calmFor is how long the clients are measured before a repair.
	calmFor = 5 * time.Second
	// repairPoll is the error of the measured time.
	repairPoll = 200 * time.Millisecond
)

// Three nodes hold all data, as a copyset does, and a fourth is empty. One of the three is killed, and later
// joins again as the empty one. Times and rates are reported, not asserted.
func TestRepairUnderLoad(t *testing.T) {
	needed(t, "scale-repair")
	t.Run("today", func(t *testing.T) { measureRepairs(t, harness.Program(t, "kvnode")) })
	if *earlier != "" {
		binary, err := filepath.Abs(*earlier)
		harness.Check(t, err)
		t.Run("before", func(t *testing.T) { measureRepairs(t, binary) })
	}
}

func measureRepairs(t *testing.T, binary string) {
	// The history would be copied after each repair, and disturb the next measurement.
	flags := slices.Concat(manual, []string{"--repair-after", "0s", "--history-keep", "0s"}, strings.Fields(*moreFlags))
	cfg := local.Config{Shards: repairShards, Binary: binary, FirstPort: firstPort, NodeFlags: flags}
	c := harness.New(t, directory(t), cfg)
	kv := c.Client()
	data := loadDataset(t, kv, bytesOf(t, cmp.Or(*size, "1GiB")))
	cfg.Nodes = 4
	c.Apply(cfg)
	for text := range strings.FieldsFuncSeq(*repairCallers, func(r rune) bool { return r == ',' }) {
		var callers int
		_, err := fmt.Sscan(text, &callers)
		harness.Check(t, err)
		await(t, "the cluster is healthy", workTimeout, c.Healthy)
		lost := measureRepair(c, kv, data, callers)
		await(t, "the lost node has left", time.Minute, c.Healthy)
		c.Must(0, "settings", "reset", "repair-after")
		harness.Check(t, c.Restart(t.Context(), cfg, lost))
	}
	if *repairCallers != "" {
		data.check(t, kv)
	}
}

// measureRepair compares the repair with the time before it, in which the node is already down.
func measureRepair(c *harness.Cluster, kv *client.Client, data *dataset, callers int) (lost string) {
	t := c.T
	names, spare := holders(c.DataShards()[0])
	lost = names[len(names)-1]
	harness.Check(t, c.Kill(t.Context(), lost))
	harness.Pause(t.Context(), downFor)
	load := startCallers(t, kv, data, callers)
	defer load.stop()
	received := func() float64 { return metric(c, spare, "ringfort_snapshot_received_bytes_total") }
	installed := func() float64 { return metric(c, spare, "ringfort_snapshots_received_total") }
	bytesBefore, installedBefore := received(), installed()
	// The same polls run in both phases, because they cost CPU time too.
	poll := func(what string, is func() bool) time.Time {
		harness.Eventually(t, what, workTimeout, func() bool { return harness.Pause(t.Context(), repairPoll) && is() })
		return time.Now()
	}
	calm := time.Now().Add(time.Second) // the callers warm up
	poll("the calm time ends", func() bool { return installed() == installedBefore && time.Since(calm) >= calmFor })
	c.Must(0, "settings", "set", "repair-after", "1s")
	began := poll("the repair begins", func() bool { return received() > bytesBefore }).Add(-repairPoll / 2)
	ended := poll("the repair ends", func() bool { return installed() > installedBefore+repairShards }) // and the system shard
	load.stop()

	took, bytes := ended.Sub(began), received()-bytesBefore
	t.Logf("%d callers: the repair of %s took %.1f s, at %s/s", callers, humanize.IBytes(uint64(bytes)), took.Seconds(), humanize.IBytes(uint64(bytes/took.Seconds())))
	if callers > 0 {
		before, during := load.between("before", calm, began), load.between("during", began, ended)
		t.Logf("%v\n%v\nthe clients kept %.0f %% of %.0f calls per second", before, during, 100*during.rate()/before.rate(), before.rate())
	}
	return lost
}

func (p phase) rate() float64 { return float64(p.calls) / p.length.Seconds() }

// callerLoad is callers that read and overwrite random keys of a dataset in turn.
type callerLoad struct {
	stop  func()
	calls [][]timedCall // by caller; complete after stop
}

type timedCall struct {
	ended time.Time
	took  time.Duration
}

func startCallers(t *testing.T, kv *client.Client, data *dataset, callers int) *callerLoad {
	stopped, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	l := &callerLoad{calls: make([][]timedCall, callers), stop: func() {
		cancel()
		running.Wait()
	}}
	for i := range callers {
		running.Go(func() {
			random := rand.New(rand.NewPCG(uint64(i), 0))
			for put := false; stopped.Err() == nil; put = !put {
				key := random.IntN(len(data.versions)/callers)*callers + i // each key has one writer
				began := time.Now()
				if err := callOnce(t.Context(), kv, data, key, put); err != nil {
					t.Error(err)
					return
				}
				l.calls[i] = append(l.calls[i], timedCall{time.Now(), time.Since(began)})
			}
		})
	}
	return l
}

func callOnce(ctx context.Context, kv *client.Client, data *dataset, key int, put bool) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if put {
		return data.overwrite(ctx, kv, key, rand.Uint64())
	}
	_, err := kv.Get(ctx, dataKey(key))
	return err
}

func (l *callerLoad) between(name string, from, to time.Time) phase {
	var took []time.Duration
	for _, call := range slices.Concat(l.calls...) {
		if call.ended.After(from) && call.ended.Before(to) {
			took = append(took, call.took)
		}
	}
	return phaseOf(name, to.Sub(from), took)
}
