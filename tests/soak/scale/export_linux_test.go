package scale

import (
	"bufio"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dustin/go-humanize"
	"golang.org/x/sync/errgroup"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/tests/harness"
)

var exportedKeys = flag.Int("scale.keys", 10_000_000, "number of keys in the export")

const (
	// These bounds do not depend on the number of keys. Ten million keys make an export of about 500 MiB.
	maxExportMemory, maxNodeGrowth = 128 << 20, 256 << 20
	tellers                        = 8
)

// The keys are accounts whose sum stays 0, so an export that mixes two moments has another sum.
func TestExportOfBusyKeys(t *testing.T) {
	needed(t, "scale-export")
	cfg := today(t, 3, append([]string{"--cache-size", "64MiB"}, manual...)...)
	t.Setenv("GOGC", "") // a value that speeds up builds would let kvctl's garbage count
	c := harness.New(t, directory(t), cfg)
	for range 2 {
		for _, shard := range c.DataShards() {
			c.Must(0, "shard", "split", fmt.Sprint(shard.ID))
		}
	}
	kv := c.Client(client.WithTimeout(callTimeout))
	openAccounts(t, kv)
	transfers := startTransfers(t, kv)
	harness.Eventually(t, "the keys are busy", time.Minute, func() bool { return transfers.Load() >= 1000 })

	var gauges []func() uint64
	var before []uint64
	for _, name := range []string{"n1", "n2", "n3"} {
		address := c.Node(name).AdminAddress
		gauges = append(gauges, func() uint64 { return liveBytes(t, address) })
		before = append(before, liveBytes(t, address))
	}
	file := filepath.Join(t.TempDir(), "accounts.ndjson")
	began, earlier := time.Now(), transfers.Load()
	export := c.Begin("export", "--file", file, "--timeout", fmt.Sprint(callTimeout))
	if export.Cmd.Process == nil {
		t.Fatal(export.Wait())
	}
	stopNodes := sampleMemory(2*time.Second, gauges...)
	stopExport := sampleMemory(20*time.Millisecond, func() uint64 { return residentBytes(export.Cmd.Process.Pid) })
	result := export.Wait()
	peak, peaks := stopExport()[0], stopNodes()
	during := transfers.Load() - earlier
	if result.Code != 0 {
		t.Fatal(result)
	}

	t.Logf("exported %d keys in %v beside %d transfers, with %s in kvctl",
		*exportedKeys, time.Since(began).Round(time.Millisecond), during, humanize.IBytes(peak))
	if peak == 0 || peak > maxExportMemory {
		t.Errorf("kvctl has used %d bytes", peak)
	}
	for i := range before {
		t.Logf("node %d had a live heap of %s before, and at most %s meanwhile", i+1, humanize.IBytes(before[i]), humanize.IBytes(peaks[i]))
		if before[i] == 0 || peaks[i] > before[i]+maxNodeGrowth {
			t.Errorf("node %d has grown too much", i+1)
		}
	}
	if during == 0 {
		t.Error("no transfer has committed during the export")
	}
	checkAccounts(t, file)
}

func openAccounts(t *testing.T, kv *client.Client) {
	const batchKeys = 4096
	accounts := dataset{versions: make([]uint64, *exportedKeys)}
	group, ctx := errgroup.WithContext(t.Context())
	group.SetLimit(loaders)
	for batch := range slices.Chunk(accounts.bySlot(), batchKeys) {
		group.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, loadTimeout)
			defer cancel()
			pairs := make([]client.KV, len(batch))
			for i, n := range batch {
				pairs[i] = client.KV{Key: dataKey(n), Value: []byte("0")}
			}
			_, err := kv.PutMany(ctx, pairs, client.WithoutRequestID()) // A repetition stores the same value.
			return err
		})
	}
	harness.Check(t, group.Wait())
}

// startTransfers moves amounts between random accounts until the test ends, and counts the transfers.
func startTransfers(t *testing.T, kv *client.Client) *atomic.Int64 {
	var done atomic.Int64
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	for seed := range uint64(tellers) {
		running.Go(func() {
			for random := rand.New(rand.NewPCG(seed, 0)); ; done.Add(1) {
				from, to := dataKey(random.IntN(*exportedKeys)), dataKey(random.IntN(*exportedKeys))
				amount := 1 + random.Int64N(1000)
				_, err := kv.Txn().Then(client.OpAdd(from, -amount), client.OpAdd(to, amount)).Commit(t.Context(), client.CrossSlot())
				if t.Context().Err() != nil {
					return
				}
				if err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	return &done
}

func checkAccounts(t *testing.T, name string) {
	file, err := os.Open(name)
	harness.Check(t, err)
	defer file.Close()
	var keys, changed, sum int
	lines := bufio.NewScanner(file)
	for lines.Scan() {
		var record struct {
			Key   string `json:"key"`
			Value int    `json:"value,string"`
		}
		harness.Check(t, json.Unmarshal(lines.Bytes(), &record))
		if record.Key != "" { // the first and the last line have none
			keys++
		}
		if record.Value != 0 {
			changed++
		}
		sum += record.Value
	}
	harness.Check(t, lines.Err())
	if keys != *exportedKeys || sum != 0 || changed == 0 {
		t.Errorf("the export has %d of %d keys with the sum %d, and %d of them have changed", keys, *exportedKeys, sum, changed)
	}
}

// sampleMemory reads some gauges until stop, which returns the highest value of each.
func sampleMemory(period time.Duration, gauges ...func() uint64) (stop func() []uint64) {
	ctx, cancel := context.WithCancel(context.Background())
	peaks := make([]uint64, len(gauges))
	var running sync.WaitGroup
	running.Go(func() {
		for more := true; more; more = harness.Pause(ctx, period) {
			for i, gauge := range gauges {
				peaks[i] = max(peaks[i], gauge())
			}
		}
	})
	return func() []uint64 {
		cancel()
		running.Wait()
		return peaks
	}
}

// liveBytes returns a node's heap after a collection. Its resident memory would count garbage, which Go lets
// grow as large as the caches and memtables.
func liveBytes(t *testing.T, adminAddress string) (bytes uint64) {
	response, err := http.Get("http://" + adminAddress + "/debug/pprof/heap?gc=1&debug=1")
	if err != nil {
		t.Error(err)
		return 0
	}
	defer response.Body.Close()
	profile, _ := io.ReadAll(response.Body) // the scan below fails on a short one
	_, rest, _ := strings.Cut(string(profile), "# HeapAlloc = ")
	if _, err := fmt.Sscan(rest, &bytes); err != nil {
		t.Errorf("%s has sent no heap profile: %v", adminAddress, err)
	}
	return bytes
}

// residentBytes leaves out mapped files. It returns 0 for a process that has ended.
func residentBytes(pid int) (kib uint64) {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	_, rest, _ := strings.Cut(string(status), "RssAnon:")
	_, _ = fmt.Sscan(rest, &kib)
	return kib << 10
}
