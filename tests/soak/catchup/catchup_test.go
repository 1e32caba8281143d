package catchup

import (
	"context"
	"crypto/rand"
	"flag"
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/local"
	"github.com/ringfort/ringfort/tests/harness"
)

var (
	mib       = flag.Int("catchup.mib", 0, "MiB of large values that a quiet prefix must pass")
	duration  = flag.Duration("catchup.duration", 10*time.Second, "how long each rate of puts is measured")
	consumers = flag.Int("catchup.consumers", 100, "how many clients catch up together")
	firstPort = flag.Int("catchup.port", 28451, "port of the first node")
)

const (
	writers, smallBytes      = 256, 256
	largeWriters, largeBytes = 16, 16 << 10
	clientMemoryMiB          = 64
)

type bench struct {
	*harness.Cluster
	kv    *client.Client
	start client.Token
}

func TestCatchingUp(t *testing.T) {
	if *mib == 0 {
		t.Skip("it runs with -catchup.mib")
	}
	b := newBench(t)
	puts := b.putSmall()
	b.putLarge()

	took := b.timeToRead("small/", puts)
	t.Logf("one consumer: %.0f events/s, %.1f times the %.0f puts/s (target: at least 5)",
		float64(puts)/took.Seconds(), duration.Seconds()/took.Seconds(), perSecond(puts))

	_, err := b.kv.Put(t.Context(), "quiet/end", nil)
	harness.Check(t, err)
	t.Logf("a quiet prefix: passes %d MiB in %.3f s (target: 2048 MiB in 2 s)", *mib, b.timeToRead("quiet/", 1).Seconds())

	before, resident := b.putSmall(), b.peakResidentMiB()
	crowd := b.putBeside(*consumers)
	residentAfter := b.peakResidentMiB()
	alone := (before + b.putSmall()) / 2
	t.Logf("%d consumers: %.0f events/s in all, and puts keep %d %% of %.0f/s (target: at least 70)",
		*consumers, perSecond(crowd.events), 100*crowd.puts/alone, perSecond(alone))
	t.Logf("client memory peaks at %.1f of %d MiB, and the peak resident size goes from %d to %d MiB",
		crowd.memoryMiB, clientMemoryMiB, resident, residentAfter)
	if crowd.memoryMiB > clientMemoryMiB {
		t.Error("a node has exceeded its client memory")
	}

	lone := b.putBeside(1)
	t.Logf("one consumer beside the writers: %.0f events/s and %.0f puts/s", perSecond(lone.events), perSecond(lone.puts))
}

func perSecond(count int64) float64 { return float64(count) / duration.Seconds() }

func newBench(t *testing.T) *bench {
	b := &bench{Cluster: harness.New(t, t.TempDir(), local.Config{FirstPort: *firstPort, NodeFlags: []string{
		fmt.Sprintf("--history-bytes=%dMiB", 2**mib+4096), fmt.Sprintf("--max-client-memory=%dMiB", clientMemoryMiB),
	}})}
	b.kv = b.Client()
	var report client.ScanReport
	for _, err := range b.kv.Scan(t.Context(), client.All(), client.WithReport(&report)) {
		harness.Check(t, err)
	}
	b.start = report.Token()
	return b
}

// putSmall saturates the cluster for the duration, and returns the number of puts.
func (b *bench) putSmall() int64 {
	end := time.Now().Add(*duration)
	return b.put("small/", writers, smallBytes, func(int64) bool { return time.Now().Before(end) })
}

func (b *bench) putLarge() {
	b.put("large/", largeWriters, largeBytes, func(puts int64) bool { return puts*largeBytes < int64(*mib)<<20 })
}

// put overwrites 16 MiB of values for as long as more returns true.
func (b *bench) put(prefix string, callers int, bytes int64, more func(puts int64) bool) int64 {
	var puts atomic.Int64
	var running sync.WaitGroup
	for range callers {
		running.Go(func() {
			value := make([]byte, bytes)
			rand.Read(value)
			for more(puts.Load()) {
				if _, err := b.kv.Put(b.T.Context(), fmt.Sprint(prefix, puts.Add(1)%(16<<20/bytes)), value); err != nil {
					b.T.Error(err)
					return
				}
			}
		})
	}
	running.Wait()
	return puts.Load()
}

func (b *bench) timeToRead(prefix string, events int64) time.Duration {
	began := time.Now()
	_, err := read(b.T.Context(), b.kv, prefix, b.start, events)
	harness.Check(b.T, err)
	return time.Since(began)
}

// contest is the outcome of writing while consumers catch up.
type contest struct {
	puts, events int64
	memoryMiB    float64
}

func (b *bench) putBeside(consumers int) (result contest) {
	stopConsumers := b.startConsumers(consumers)
	ctx, stop := context.WithCancel(b.T.Context())
	var running sync.WaitGroup
	running.Go(func() {
		defer stop()
		result.puts = b.putSmall()
	})
	result.memoryMiB = b.peakClientMiB(ctx)
	running.Wait()
	result.events = stopConsumers()
	return result
}

func (b *bench) nodes() []local.NodeStatus {
	return []local.NodeStatus{b.Node("n1"), b.Node("n2"), b.Node("n3")}
}

// peakClientMiB samples the nodes until ctx ends.
func (b *bench) peakClientMiB(ctx context.Context) (peak float64) {
	for nodes := b.nodes(); harness.Pause(ctx, time.Second); {
		for _, n := range nodes {
			metrics, err := harness.Scrape(n.AdminAddress)
			harness.Check(b.T, err)
			bytes, err := metrics.Sum("ringfort_kv_held_bytes")
			harness.Check(b.T, err)
			peak = max(peak, bytes/(1<<20))
		}
	}
	return peak
}

func (b *bench) peakResidentMiB() (peak int) {
	for _, n := range b.nodes() {
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.PID))
		harness.Check(b.T, err)
		_, rest, _ := strings.Cut(string(status), "VmHWM:")
		var kib int
		_, err = fmt.Sscan(rest, &kib)
		harness.Check(b.T, err)
		peak = max(peak, kib>>10)
	}
	return peak
}
