//go:build linux

package disk

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ringfort/ringfort/tests/harness"
	"github.com/ringfort/ringfort/tests/workload"
)

const (
	mib      = 1 << 20
	diskSize = 384 * mib
	lowSpace = 32 * mib
	// leaveLow is between low (32 MiB) and critical (16 MiB).
	leaveLow = 26 * mib
	// resume is how soon writes must be taken again when there is space.
	resume = 30 * time.Second
	// stayFull is longer than what others than the disk's guard would bear: a leader
	// without commits is suspected after 5 s.
	stayFull = 8 * time.Second
	cycles   = 5
)

// smallDisk is a file system in memory of diskSize.
type smallDisk struct{ dir string }

func mountSmallDisk(t *testing.T, dir string) *smallDisk {
	t.Helper()
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, fmt.Sprintf("size=%d", diskSize)); err != nil {
		t.Fatalf("mount a tmpfs at %s: %v", dir, err)
	}
	t.Cleanup(func() {
		if err := syscall.Unmount(dir, syscall.MNT_DETACH); err != nil {
			t.Errorf("unmount %s: %v", dir, err)
		}
	})
	return &smallDisk{dir}
}

func (d *smallDisk) filler() string { return filepath.Join(d.dir, "filler") }

// fill leaves so much free space. What the node gives up later is taken by the next call.
func (d *smallDisk) fill(t *testing.T, leave int64) {
	t.Helper()
	f, err := os.OpenFile(d.filler(), os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		t.Fatal(err)
	}
	size := info.Size()
	target := size + d.free(t) - leave
	for step := target - size; step >= 4096; step = min(step, target-size) {
		switch err := syscall.Fallocate(int(f.Fd()), 0, size, step); {
		case err == nil:
			size += step
		case errors.Is(err, syscall.ENOSPC): // the node has written something
			step /= 2
		case !errors.Is(err, syscall.EINTR):
			t.Fatal(err)
		}
	}
}

func (d *smallDisk) empty(t *testing.T) {
	t.Helper()
	if err := os.Remove(d.filler()); err != nil {
		t.Fatal(err)
	}
}

func (d *smallDisk) free(t *testing.T) int64 {
	t.Helper()
	var st syscall.Statfs_t
	if err := syscall.Statfs(d.dir, &st); err != nil {
		t.Fatal(err)
	}
	return int64(st.Bavail) * st.Bsize
}

// The disk of one of three nodes runs full and is freed again, five times.
func TestFullDiskOfOneNode(t *testing.T) { fullDisks(t, 1) }

// The disks of all nodes do, at the same time.
func TestFullDisksOfAllNodes(t *testing.T) { fullDisks(t, 3) }

// fullDisks gives the first n nodes small disks and fills them again and again
// under load: every second time to the last byte, otherwise until space is low.
func fullDisks(t *testing.T, n int) {
	needed(t)
	var disks []*smallDisk
	c := newCluster(t, func(node int, dir string) {
		if node < n {
			disks = append(disks, mountSmallDisk(t, dir))
		}
	}, "--low-space", fmt.Sprint(lowSpace), "--ballast-size", fmt.Sprint(8*mib),
		"--history-bytes", "1MiB") // it counts as free, so more would undo leaveLow
	l := startLoad(c, workload.Mix{Gets: 3, Deletes: 2, Padding: 1000})
	began := time.Now()
	c.Eventually("load on all shards", 20*time.Second, func() bool {
		return l.since("put", began) && l.since("get", began) && l.since("delete", began)
	})
	for cycle := range cycles {
		leave := int64(0)
		if cycle%2 == 0 {
			leave = leaveLow
		}
		oneCycle(t, c, l, disks, cycle, leave)
	}
	l.check()
	c.Eventually("a healthy cluster", 30*time.Second, c.Healthy)
	c.Agree()
	for _, p := range c.Nodes {
		if p.Dead() {
			t.Errorf("%s died with exit code %d", p.Name, p.Wait())
		}
	}
}

// A node that is started on a full disk waits for space, can be stopped meanwhile, and
// takes part by itself as soon as there is some.
func TestRestartOnAFullDisk(t *testing.T) {
	needed(t)
	var disk *smallDisk
	c := newCluster(t, func(node int, dir string) {
		if node == 0 {
			disk = mountSmallDisk(t, dir)
		}
	}, "--ballast-size", "off")
	n := c.Nodes[0]
	n.Stop()
	disk.fill(t, 0)
	const waits = "the disk is full; waiting for free space in the data directory"
	for life := 1; life <= 2; life++ {
		n.Start()
		c.Eventually("it says that it waits", 10*time.Second, func() bool { return n.Said(waits) >= life })
		if life == 1 {
			n.Stop()
		}
	}
	if n.Dead() {
		t.Fatalf("it ended with exit code %d", n.Wait())
	}
	disk.empty(t)
	c.Eventually("a healthy cluster", 30*time.Second, c.Healthy)
}

func oneCycle(t *testing.T, c *cluster, l *load, disks []*smallDisk, cycle int, leave int64) {
	t.Helper()
	shards := c.spread()
	before := l.refusals()["put"]
	for _, d := range disks {
		d.fill(t, leave)
	}
	filled := time.Now()
	all := len(disks) == len(c.Nodes)
	if all {
		c.Eventually("puts are refused", 15*time.Second, func() bool {
			for _, d := range disks { // a node that truncates its logs has room again, and takes puts
				if leave > 0 {
					d.fill(t, leave)
				}
			}
			return l.refusals()["put"] > before+50
		})
		c.Eventually("the first node has looked at its disk", 5*time.Second, func() bool {
			level := c.spaceLevel()
			return level == 1 || level == 2
		})
		c.refuses(shards, disks[0], leave)
	} else {
		c.Eventually("the full node leads nothing", 15*time.Second, func() bool {
			if leave > 0 { // as above
				disks[0].fill(t, leave)
			}
			now := c.shards(c.Endpoints())
			led, byIt := ledBy(now, c.Nodes[0].Name)
			return led == len(now) && byIt == 0
		})
	}
	refused := time.Now()
	c.Eventually("reads of all shards go on", 15*time.Second, func() bool { return l.since("get", refused) })
	c.Eventually("deletes in all shards go on", 15*time.Second, func() bool { return l.since("delete", refused) })
	if !all {
		c.Eventually("puts in all shards go on", 15*time.Second, func() bool { return l.since("put", refused) })
	}
	if leave == 0 {
		c.Eventually("time passes", 2*stayFull, func() bool { return time.Since(filled) > stayFull })
		c.Eventually("reads and deletes of all shards still go on", 15*time.Second, func() bool {
			return l.since("get", filled.Add(stayFull)) && l.since("delete", filled.Add(stayFull))
		})
	}
	for _, d := range disks {
		d.empty(t)
	}
	freed := time.Now()
	c.Eventually("puts in all shards again", resume, func() bool { return l.since("put", freed) })
	t.Logf("cycle %d, %d MiB left on %d disks: puts were refused, or had other leaders, after %.1f s; %.1f s after the space came back all shards took them; refused %v",
		cycle, leave/mib, len(disks), refused.Sub(filled).Seconds(), time.Since(freed).Seconds(), l.refusals())
	c.Eventually("the first node has seen the space", resume, func() bool { return c.spaceLevel() == 0 })
}

// saysWhatToFree: the leader is short of space, or so many followers that they are a majority.
var saysWhatToFree = regexp.MustCompile("free disk space on (node|their nodes)")

// refuses wants kvctl to say what it promises of a shard whose leader's disk is full.
func (c *cluster) refuses(shards []harness.Shard, disk *smallDisk, leave int64) {
	c.t.Helper()
	for _, s := range shards {
		if s.System || s.Leader.Name != c.Nodes[0].Name {
			continue
		}
		key := tagOf(s) + "by hand"
		r := c.Kvctl("put", key, "no room")
		for (r.Code == 0 || strings.Contains(r.Stderr, "followers")) && disk.free(c.t) > lowSpace { // the node has made room by truncating its logs
			c.Eventually("space is low again", 5*time.Second, func() bool { disk.fill(c.t, leaveLow); return c.spaceLevel() > 0 })
			key += "+"
			r = c.Kvctl("put", key, "no room")
		}
		if r.Code != 12 || !saysWhatToFree.MatchString(r.Stderr) {
			c.t.Errorf("want exit code 12 and advice on what to free: %v", r)
		}
		c.Must(3, "get", key)
		if leave > 0 {
			c.Must(0, "del", key)
		}
		return
	}
	c.t.Errorf("%s leads nothing: %+v", c.Nodes[0].Name, shards)
}
