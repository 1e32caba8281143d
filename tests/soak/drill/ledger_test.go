package drill

import (
	"cmp"
	"context"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/tests/harness"
)

const (
	bulkKeys  = 128
	bulkBytes = 32 << 10
)

// ledger has every write of a load, and so knows the cluster's contents at any time.
type ledger struct {
	mu     sync.Mutex
	writes []write
	bytes  int
}

type write struct {
	key      string
	version  uint64
	checksum uint32
}

// fill writes at a rate of bytes per second until ctx ends, and makes up for pauses. The large values
// replace each other, which keeps restores small. Each is followed by a new key, so that later writes
// cannot hide a lost range of changes.
func (l *ledger) fill(ctx context.Context, kv *client.Client, rate int) error {
	var writers errgroup.Group
	writers.SetLimit(16)
	random := rand.NewChaCha8([32]byte{})
	interval := time.Second * bulkBytes / time.Duration(rate)
	for n, due := 0, time.Now(); harness.Pause(ctx, time.Until(due)); n, due = n+1, due.Add(interval) {
		value := make([]byte, bulkBytes)
		_, _ = random.Read(value[:bulkBytes/4]) // It never fails. The rest compresses.
		writers.Go(func() error {
			return cmp.Or(l.put(kv, fmt.Sprint("bulk/", n%bulkKeys), value), l.put(kv, fmt.Sprint("trail/", n), value[:8]))
		})
	}
	return writers.Wait()
}

// put is never canceled, because its outcome must be known.
func (l *ledger) put(kv *client.Client, key string, value []byte) error {
	result, err := kv.Put(context.Background(), key, value)
	if err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.writes = append(l.writes, write{key, result.Version, crc32.ChecksumIEEE(value)})
	l.bytes += len(value)
	return nil
}

// check compares a cluster with the writes up to a time, and returns its number of keys.
func (l *ledger) check(t *testing.T, kv *client.Client, at time.Time) (keys int) {
	slices.SortFunc(l.writes, func(a, b write) int { return cmp.Compare(a.version, b.version) })
	want := make(map[string]uint32)
	for _, w := range l.writes {
		if w.version <= uint64(at.UnixMicro()) {
			want[w.key] = w.checksum
		}
	}
	for item, err := range kv.Scan(t.Context(), client.All()) {
		harness.Check(t, err)
		if checksum, existed := want[item.Key]; !existed || checksum != crc32.ChecksumIEEE(item.Value) {
			t.Fatalf("%s did not have the restored value at %s", item.Key, at)
		}
		keys++
	}
	if keys != len(want) {
		t.Fatalf("%d of the %d keys at %s were restored", keys, len(want), at)
	}
	return keys
}
