//go:build linux

package disk

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/tests/consumer"
	"github.com/ringfort/ringfort/tests/harness"
)

// The history may take more than the whole disk here, so only the lack of space limits it.
func TestHistoryYieldsToData(t *testing.T) {
	needed(t)
	const written = 2 * lowSpace
	var disks []*smallDisk
	c := newCluster(t, func(_ int, dir string) { disks = append(disks, mountSmallDisk(t, dir)) },
		"--low-space", fmt.Sprint(lowSpace), "--ballast-size", fmt.Sprint(8*mib), "--history-bytes", "1GiB")
	c.spread()
	kv := c.Client(client.WithTimeout(timeout))

	away, changes := overwrite(t, kv, written)
	c.Eventually("the history is on disk", resume, func() bool { return slices.Min(c.historyBytes()) > written*9/10 })
	for _, d := range disks {
		d.fill(t, 0)
	}
	c.Eventually("all nodes delete history", resume, func() bool { return slices.Max(c.historyBytes()) < written/2 })
	if err := away.CatchUp(t.Context(), kv); !errors.Is(err, client.ErrCompacted) {
		t.Fatalf("a watch of the deleted history ended with %v, want ErrCompacted", err)
	}
	harness.Check(t, away.Check(changes))
	c.Eventually("the nodes have made room without help", resume, c.hasSpace)
	overwrite(t, kv, lowSpace/4)

	for _, d := range disks {
		d.empty(t)
	}
	c.Eventually("the nodes keep history again", resume, func() bool {
		overwrite(t, kv, 4*mib)
		return slices.Min(c.historyBytes()) > written/2
	})
	away, changes = overwrite(t, kv, written/2)
	harness.Check(t, away.CatchUp(t.Context(), kv))
	harness.Check(t, away.Received.Equal(changes))
	c.Agree()
}

// overwrite puts so many bytes to one key, and returns a consumer that has not seen them yet.
func overwrite(t *testing.T, kv *client.Client, total int) (*consumer.Consumer, consumer.Log) {
	t.Helper()
	before, err := consumer.Now(t.Context(), kv)
	harness.Check(t, err)
	changes, value := make(consumer.Log), make([]byte, mib/8)
	_, _ = rand.NewChaCha8([32]byte{}).Read(value) // the history must not shrink by compression
	for i := range total / len(value) {
		copy(value, fmt.Sprint(i))
		result, err := kv.Put(t.Context(), "key", value)
		harness.Check(t, err)
		changes.Add("key", consumer.Put(result.Version, value))
	}
	return consumer.From(before), changes
}

// hasSpace reports whether no node considers its disk space low.
func (c *cluster) hasSpace() bool {
	return !slices.ContainsFunc(c.Nodes, func(n *harness.Node) bool { return c.spaceLevelOf(n) > 0 })
}

// historyBytes returns the size of each node's history files.
func (c *cluster) historyBytes() []int64 {
	sizes := make([]int64, len(c.Nodes))
	for i, n := range c.Nodes {
		files, err := os.ReadDir(filepath.Join(n.Data(), "store", "history"))
		harness.Check(c.t, err)
		for _, f := range files {
			if info, err := f.Info(); err == nil { // otherwise it was just deleted
				sizes[i] += info.Size()
			}
		}
	}
	return sizes
}
