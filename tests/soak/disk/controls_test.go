//go:build linux

package disk

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/testing/testcert"
	"github.com/ringfort/ringfort/tests/harness"
)

// onImages starts three nodes, each on an ext4 file system of 300 MiB, which is low below 64 MiB.
func onImages(t *testing.T, cfg harness.Config, mkfsFlags ...string) *cluster {
	t.Helper()
	cfg.Dir, cfg.FirstPort, cfg.Nodes = t.TempDir(), 25601, 3
	cfg.Prepare = func(_ int, dir string) { mountImage(t, dir, 300*mib, mkfsFlags...) }
	c := &cluster{t: t, Supervised: harness.Supervise(t, cfg)}
	c.Eventually("a healthy cluster", resume, c.Healthy)
	return c
}

// countLevel returns how many nodes kvctl shows with a level of disk space.
func (c *cluster) countLevel(level string) int {
	return strings.Count(c.Kvctl("cluster", "nodes").Stdout, " "+level+" ")
}

func (c *cluster) hasLevel(n *harness.Node, level string) bool {
	for line := range strings.Lines(c.Kvctl("cluster", "nodes").Stdout) {
		if strings.HasPrefix(line, n.Name+" ") {
			return strings.Contains(line, " "+level+" ")
		}
	}
	return false
}

// fillTo keeps filling the disks until their nodes have nothing more to free.
func (c *cluster) fillTo(level string, leave int64) {
	c.t.Helper()
	running, since := slices.DeleteFunc(slices.Clone(c.Nodes), (*harness.Node).Dead), time.Now()
	settled := since.Add(stayFull)
	c.Eventually("the disks stay "+level, 2*time.Minute, func() bool {
		for _, n := range running {
			disk := &smallDisk{n.Dir}
			disk.fill(c.t, leave)
			if time.Now().After(settled) && !c.hasLevel(n, level) {
				disk.fill(c.t, leave/2) // Its history counts as free, and can be as large as what is left.
			}
		}
		if c.countLevel(level) != len(running) {
			since = time.Now()
		}
		return time.Since(since) > stayFull
	})
}

func TestAD5_RootControlsCriticalDisks(t *testing.T) {
	needed(t)
	certs := testcert.Dir(t, []string{"127.0.0.1"}, []string{"root", "tenant"})
	c := onImages(t, harness.Config{
		Flags: []string{"--certs", filepath.Join(certs, "127.0.0.1")}, Env: []string{"RINGFORT_CERTS=" + filepath.Join(certs, "root")},
		Init: []string{"--shards", "4"},
	})
	c.Must(0, "role", "set", "writer", "--read-all", "--write-all")
	c.Must(0, "user", "set", "tenant", "--roles", "writer")
	c.Must(0, "user", "token", "tenant")
	tenant := c.With("RINGFORT_CERTS=" + filepath.Join(certs, "tenant"))
	credentials, err := client.LoadCertificates(filepath.Join(certs, "tenant"))
	harness.Check(t, err)
	kv, value := c.Client(client.WithTransportCredentials(credentials), client.WithTimeout(time.Minute)), make([]byte, mib/4)
	for i := range 400 {
		_, _ = rand.Read(value) // it cannot fail
		c.Eventually("the logs are truncated", 2*resume, func() bool {
			_, err = kv.Put(t.Context(), fmt.Sprint(i), value)
			return !errors.Is(err, client.ErrNoSpace)
		})
		harness.Check(t, err)
	}
	c.fillTo("critical", 24*mib)
	tenant.Must(12, "put", "more", "data")

	c.Must(0, "user", "disable", "tenant")
	tenant.Must(8, "get", "0")
	c.Must(0, "user", "token", "tenant", "--drop-all")
	c.Must(0, "settings", "set", "history-keep", "2h")
	c.Must(5, "node", "cordon", "n2", "--timeout", "5s").Wants(t, "n2 is cordoned") // but it is not safe to stop
	c.Must(0, "node", "uncordon", "n2")
	if n := c.countLevel("critical"); n != 3 {
		t.Fatalf("only %d disks are still critical", n)
	}

	c.Add()
	c.Eventually("the new node relieves all others", 5*time.Minute, func() bool { return c.countLevel("low")+c.countLevel("ok") == 4 })
	t.Log(c.Must(0, "cluster", "nodes").Stdout)
	c.Add()
	c.Add()
	c.Eventually("every shard has a quorum with space", 5*time.Minute, func() bool { return c.countLevel("ok") >= 5 })
	recovered := time.Now()
	c.Eventually("a heartbeat tells the leader of that space", resume, func() bool { return c.Kvctl("put", "more", "data").Code != 12 })
	t.Log("puts resumed after", time.Since(recovered))
	c.Must(0, "put", "more", "data")
}

func TestAD5_ACriticalNodeIsDrainedAndRemoved(t *testing.T) {
	needed(t)
	c := onImages(t, harness.Config{Init: []string{"--shards", "2"}})
	c.Must(0, "put", "key", "value")
	c.fillTo("critical", 2*mib)
	c.Add()
	c.Eventually("the new node has joined", resume, func() bool { return c.Nodes[3].Said("nodes=4") > 0 })
	c.Must(0, "node", "drain", "n3")
	c.Nodes[2].Stop()
	c.Must(0, "node", "remove", "n3")
	c.Must(0, "get", "key").Wants(t, "value")
}

func TestAD7_ACrashOnLowDisksLeavesNoGap(t *testing.T) {
	needed(t)
	c, location := onImages(t, harness.Config{Init: []string{"--shards", "2"}}), t.TempDir()
	kv := c.Client(client.WithTimeout(time.Minute))
	job := func(i int) []byte { return fmt.Appendf(nil, "%50000d", i) }
	put, err := kv.Put(t.Context(), "job", job(0))
	harness.Check(t, err)
	c.Must(0, "put", "job-count", "1") // a restore fails if it finds no key
	c.Must(0, "backup", "schedule", "set", "--to", location, "--every", "1h", "--continuous")
	var runner int
	c.Eventually("the first backup", 2*resume, func() bool {
		runner = slices.IndexFunc(c.Nodes, func(n *harness.Node) bool { return n.Said("created a scheduled backup") > 0 })
		return runner >= 0
	})
	c.fillTo("low", 56*mib)
	c.Nodes[runner].Kill()
	c.Nodes[runner].Wait()

	var times []string
	for i := range 150 {
		put, err = kv.Put(t.Context(), "job", job(i), client.IfVersion(put.Version))
		harness.Check(t, err)
		times = append(times, time.UnixMicro(int64(put.Version)).UTC().Format(time.RFC3339Nano))
	}
	c.fillTo("critical", 20*mib)
	c.Must(0, "del", "job")
	deleted := time.Now().UTC().Format(time.RFC3339Nano)

	target := harness.Supervise(t, harness.Config{Dir: t.TempDir(), FirstPort: 25608, Nodes: 1, Init: []string{"--replication-factor", "1"}})
	restore := func(at string) harness.Result {
		return target.Kvctl("backup", "restore", "--from", location, "--at", at, "--prefix", "job", "--into-prefix", at)
	}
	c.Eventually("the delete is recorded", 3*time.Minute, func() bool { return harness.Pause(t.Context(), time.Second) && restore(deleted).Code == 0 })
	target.Must(3, "get", deleted)
	for _, i := range []int{1, 75, 149} {
		if r := restore(times[i]); r.Code != 0 {
			t.Fatal(r)
		}
		if got := strings.TrimSpace(target.Must(0, "get", times[i]).Stdout); got != fmt.Sprint(i) {
			t.Errorf("restored job %s instead of %d", got, i)
		}
	}
	c.Must(0, "backup", "create", "--to", t.TempDir())
	if n := c.countLevel("critical"); n != 2 {
		t.Errorf("only %d disks are still critical", n)
	}
}

func TestAD6_NodesOutlastTheirInodes(t *testing.T) {
	needed(t)
	c := onImages(t, harness.Config{Init: []string{"--shards", "2"}}, "-N", "2000")
	c.Must(0, "put", "key", "value")
	for _, n := range c.Nodes {
		takeInodes(t, filepath.Join(n.Dir, "others"))
	}
	c.Eventually("all disks are critical", resume, func() bool { return c.countLevel("critical") == 3 })
	for _, r := range []harness.Result{c.Kvctl("cluster", "status"), c.Kvctl("node", "status", "n1"), c.Must(12, "put", "key", "more")} {
		if !strings.Contains(r.Stdout+r.Stderr, "inodes") {
			t.Errorf("the inodes are not mentioned: %v", r)
		}
	}
	metrics, err := harness.Scrape(c.Nodes[0].Admin)
	harness.Check(t, err)
	if free, err := metrics.Sum("ringfort_disk_free_inodes"); err != nil || free >= 128 {
		t.Errorf("the metric has %v free inodes: %v", free, err)
	}
	began := time.Now()
	c.Eventually("several flushes have passed", time.Minute, func() bool {
		c.Must(0, "del", "other")
		c.Must(0, "settings", "set", "history-keep", fmt.Sprint(time.Hour+time.Since(began).Round(time.Second)))
		return time.Since(began) > 3*stayFull
	})
	c.Nodes[0].Kill()
	c.Nodes[0].Wait()
	takeInodes(t, filepath.Join(c.Nodes[0].Dir, "others"))
	c.Nodes[0].Start()
	c.Eventually("the node is back", resume, func() bool { return c.countLevel("critical") == 3 })
	c.Must(0, "get", "key").Wants(t, "value")

	for _, n := range c.Nodes {
		harness.Check(t, os.RemoveAll(filepath.Join(n.Dir, "others")))
	}
	c.Eventually("a healthy cluster", resume, c.Healthy)
	c.Must(0, "put", "key", "more")
	c.Agree()
}

// takeInodes creates files in a directory until its file system can hold no more.
func takeInodes(t *testing.T, dir string) {
	t.Helper()
	err := os.MkdirAll(dir, 0o700)
	for err == nil {
		err = os.WriteFile(filepath.Join(dir, rand.Text()), nil, 0o600)
	}
	if !errors.Is(err, syscall.ENOSPC) {
		t.Fatal(err)
	}
}
