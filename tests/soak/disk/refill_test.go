//go:build linux

package disk

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/ringfort/ringfort/client"
)

const (
	imageSize = 600 * mib
	// writers fill the disks together, with values of valueSize that cannot be
	// compressed.
	writers   = 8
	valueSize = 64 << 10
	// fullFor is how long nothing may have been taken for the cluster to be full: logs are
	// cut and tables compacted when space gets low, which gives some back.
	fullFor = 5 * time.Second
	// leastData is how many MiB the disks must hold.
	leastData = 300
	// emptied is how soon after the last delete puts must be taken again.
	emptied = 90 * time.Second
)

// mountImage puts an ext4 file system of a size, in a file, on dir.
func mountImage(t *testing.T, dir string, size int64, mkfsFlags ...string) {
	t.Helper()
	image := dir + ".ext4"
	if err := os.WriteFile(image, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(image, size); err != nil {
		t.Fatal(err)
	}
	for _, args := range [][]string{append([]string{"mkfs.ext4", "-q", "-F", image}, mkfsFlags...), {"mount", "-o", "loop", image, dir}} {
		if out, err := exec.CommandContext(t.Context(), args[0], args[1:]...).CombinedOutput(); err != nil {
			t.Fatalf("%q: %v\n%s", args, err, out)
		}
	}
	t.Cleanup(func() {
		if err := syscall.Unmount(dir, syscall.MNT_DETACH); err != nil {
			t.Errorf("unmount %s: %v", dir, err)
		}
	})
}

// Three nodes on small disks are filled until they refuse writes, emptied by deletes
// and filled again, with the defaults and without a restart.
func TestDeletesEmptySmallDisks(t *testing.T) {
	needed(t)
	c := newCluster(t, func(_ int, dir string) { mountImage(t, dir, imageSize) })
	t.Logf("on disk, empty: %s", c.used(t))
	kv := c.Client(client.WithTimeout(timeout), client.WithBlock())
	keys := c.fill(kv, "first")
	began := time.Now()
	remove(t, kv, keys)
	deleted := time.Now()
	c.Eventually("disk space is back", emptied, c.Healthy)
	t.Logf("deleted in %.0f s, healthy %.0f s later; on disk: %s", deleted.Sub(began).Seconds(), time.Since(deleted).Seconds(), c.used(t))
	c.fill(kv, "second")
	c.Agree()
	for _, p := range c.Nodes {
		if p.Dead() {
			t.Errorf("%s died with exit code %d", p.Name, p.Wait())
		}
	}
}

// fill writes until puts are refused, and returns the keys.
func (c *cluster) fill(kv *client.Client, prefix string) (keys []string) {
	t, began := c.t, time.Now()
	var next atomic.Int64
	var mu sync.Mutex
	var work sync.WaitGroup
	for w := range writers {
		work.Go(func() {
			rng, value := rand.NewChaCha8([32]byte{byte(w)}), make([]byte, valueSize)
			for taken := time.Now(); time.Since(taken) < fullFor; {
				key := fmt.Sprintf("%s/%d", prefix, next.Add(1))
				_, _ = rng.Read(value) // never fails
				_, err := kv.Put(t.Context(), key, value)
				switch {
				case err == nil:
					taken = time.Now()
				case errors.Is(err, client.ErrNoSpace):
					select {
					case <-t.Context().Done():
					case <-time.After(pause):
					}
					continue
				case !errors.Is(err, client.ErrInDoubt):
					t.Errorf("put %s: %v", key, err)
					return
				}
				mu.Lock()
				keys = append(keys, key)
				mu.Unlock()
			}
		})
	}
	work.Wait()
	written := len(keys) * valueSize / mib
	t.Logf("%s: %d MiB written in %.0f s until puts were refused; on disk: %s", prefix, written, time.Since(began).Seconds(), c.used(t))
	if written < leastData {
		t.Errorf("%d MiB fill disks of %d MiB", written, imageSize/mib)
	}
	return keys
}

// remove deletes the keys, as fast as nodes without space take deletes.
func remove(t *testing.T, kv *client.Client, keys []string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	todo := make(chan string, len(keys))
	for _, key := range keys {
		todo <- key
	}
	close(todo)
	var work sync.WaitGroup
	for range writers {
		work.Go(func() {
			for key := range todo {
				for {
					_, err := kv.Delete(ctx, key)
					if err == nil {
						break
					}
					if !errors.Is(err, client.ErrNoSpace) && !errors.Is(err, client.ErrInDoubt) {
						t.Errorf("delete %s: %v", key, err)
						return
					}
					select {
					case <-ctx.Done():
						t.Errorf("delete %s: %v", key, err)
						return
					case <-time.After(100 * time.Millisecond):
					}
				}
			}
		})
	}
	work.Wait()
}

// used is what the data directories take.
func (c *cluster) used(t *testing.T) string {
	t.Helper()
	out := ""
	for _, n := range c.Nodes {
		var bytes int64
		err := filepath.WalkDir(n.Dir, func(path string, e os.DirEntry, err error) error {
			if err != nil || e.IsDir() {
				return ignoreGone(err)
			}
			info, err := e.Info()
			if err == nil {
				bytes += info.Sys().(*syscall.Stat_t).Blocks * 512
			}
			return ignoreGone(err)
		})
		if err != nil {
			t.Fatal(err)
		}
		out += fmt.Sprintf("%s %d MiB ", n.Name, bytes/mib)
	}
	return out
}

func ignoreGone(err error) error {
	if errors.Is(err, os.ErrNotExist) {
		return nil // Pebble removed it meanwhile
	}
	return err
}
