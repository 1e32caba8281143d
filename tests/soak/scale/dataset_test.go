package scale

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/dustin/go-humanize"
	"golang.org/x/sync/errgroup"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/shardmap"
	"github.com/ringfort/ringfort/tests/harness"
)

const (
	dataPrefix = "data/"
	// loadedKey describes the dataset once all of it is stored.
	loadedKey = "loaded"
	// loaders write batches of loadBatchBytes, and wait out long compactions.
	loaders, loadBatchBytes, loadTimeout = 16, 512 << 10, 5 * time.Minute
)

// dataset is numbered keys with incompressible values. It is too large for a history, so each value
// proves that it is intact, and only the version of each key's last acknowledged put is kept.
type dataset struct {
	versions []uint64 // 0 if the key has not been written since it was loaded
}

func dataKey(n int) string { return fmt.Sprintf("%s%010d", dataPrefix, n) }

// dataValue returns a nonce, followed by random bytes that the nonce and the key determine.
func dataValue(n int, nonce uint64) []byte {
	var seed [32]byte
	binary.BigEndian.PutUint64(seed[:], nonce)
	binary.BigEndian.PutUint64(seed[8:], uint64(n))
	value := make([]byte, *valueBytes)
	_, _ = rand.NewChaCha8(seed).Read(value[copy(value, seed[:8]):]) // It never fails.
	return value
}

// loadDataset stores values of a total size, unless an earlier run in the same directory has.
func loadDataset(t *testing.T, c *client.Client, size uint64) *dataset {
	d := &dataset{versions: make([]uint64, int(size) / *valueBytes)}
	want := fmt.Sprintf("%d values of %d bytes", len(d.versions), *valueBytes)
	if found, err := c.Get(t.Context(), loadedKey); !errors.Is(err, client.ErrNotFound) {
		if harness.Check(t, err); string(found.Value) != want {
			t.Fatalf("the kept cluster has %s, not %s; name another directory", found.Value, want)
		}
		return d
	}
	began := time.Now()
	group, ctx := errgroup.WithContext(t.Context())
	group.SetLimit(loaders)
	for batch := range slices.Chunk(d.bySlot(), max(1, loadBatchBytes / *valueBytes)) {
		group.Go(func() error { return loadBatch(ctx, c, batch) })
	}
	harness.Check(t, group.Wait())
	_, err := c.Put(t.Context(), loadedKey, []byte(want))
	harness.Check(t, err)
	t.Logf("loaded %s as %s in %v", humanize.IBytes(size), want, time.Since(began).Round(time.Second))
	return d
}

// bySlot returns the keys in the order in which nodes store them, which needs the fewest compactions.
func (d *dataset) bySlot() []int {
	order, slots := make([]int, len(d.versions)), make([]shardmap.Slot, len(d.versions))
	for n := range order {
		order[n], slots[n] = n, shardmap.SlotOf([]byte(dataKey(n)))
	}
	slices.SortFunc(order, func(a, b int) int { return cmp.Or(cmp.Compare(slots[a], slots[b]), a-b) })
	return order
}

func loadBatch(ctx context.Context, c *client.Client, batch []int) error {
	ctx, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()
	pairs := make([]client.KV, len(batch))
	for i, n := range batch {
		pairs[i] = client.KV{Key: dataKey(n), Value: dataValue(n, 0)}
	}
	_, err := c.PutMany(ctx, pairs, client.WithoutRequestID()) // A repetition stores the same value.
	return err
}

// overwrite gives a key a new value. Each key may have only one writer at a time.
func (d *dataset) overwrite(ctx context.Context, c *client.Client, n int, nonce uint64) error {
	r, err := c.Put(ctx, dataKey(n), dataValue(n, nonce))
	if err == nil {
		d.versions[n] = r.Version
	}
	return err
}

// check reads all keys, and ends the test if one is missing, damaged or older than acknowledged.
func (d *dataset) check(t *testing.T, c *client.Client) {
	found := make([]bool, len(d.versions))
	for item, err := range c.Scan(t.Context(), client.Prefix(dataPrefix), client.BySlot(), client.Piecewise()) {
		harness.Check(t, err)
		n, err := strconv.Atoi(strings.TrimPrefix(item.Key, dataPrefix))
		harness.Check(t, err)
		if len(item.Value) != *valueBytes || !bytes.Equal(item.Value, dataValue(n, binary.BigEndian.Uint64(item.Value))) {
			t.Fatalf("nobody wrote the value of %s", item.Key)
		}
		if item.Version < d.versions[n] {
			t.Fatalf("a write is lost: %s has version %d, but %d was acknowledged", item.Key, item.Version, d.versions[n])
		}
		found[n] = true
	}
	if n := slices.Index(found, false); n >= 0 {
		t.Fatalf("a write is lost: %s is missing", dataKey(n))
	}
}
