//go:build linux

package disk

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringfort/ringfort/tests/harness"
	"github.com/ringfort/ringfort/tests/respclient"
)

var (
	maxJobs      = flag.Int64("disk.jobs", 40_000, "other data fills the part of a disk that more jobs than about this would take")
	bullMQPrefix = flag.String("disk.bullmq-prefix", "bull", "the prefix of BullMQ's keys")
)

const (
	queueClients = 8
	idBytes      = 12 // at the start of a job
	// queueFullFor is fullFor for jobs.
	queueFullFor = 10 * time.Second
	// stuckAfter is how long a command may keep being refused.
	stuckAfter = time.Minute
)

// backlog is a queue on a cluster with small disks.
type backlog struct {
	*cluster
	jobBytes int
	nextID   atomic.Int64

	mu       sync.Mutex
	waiting  map[string]bool // the jobs that were acknowledged and have not run
	refusals map[string]int  // of the workers' commands, by code
}

func startOnImages(t *testing.T, nodes int, size int64, kvnode string) *harness.Supervised {
	return harness.Supervise(t, harness.Config{
		Dir: t.TempDir(), FirstPort: 25601, Nodes: nodes, Redis: true, Kvnode: kvnode, Init: []string{"--replication-factor", fmt.Sprint(nodes)},
		Prepare: func(_ int, dir string) { mountImage(t, dir, size) },
	})
}

func newBacklog(t *testing.T, nodes *harness.Supervised, jobBytes int) *backlog {
	return &backlog{cluster: &cluster{nodes, t}, jobBytes: jobBytes, waiting: make(map[string]bool), refusals: make(map[string]int)}
}

func TestWorkersDrainFullDisks(t *testing.T) {
	needed(t)
	workers := []struct {
		name        string
		fill, drain func(*backlog)
	}{
		{"LPOP", (*backlog).push, (*backlog).pop},
		{"BLMOVE", (*backlog).push, (*backlog).move},
		{"BullMQ", func(b *backlog) { b.bullMQ("fill", b.added) }, func(b *backlog) { b.bullMQ("drain", b.ran) }},
	}
	for _, size := range []int64{300 * mib, 2048 * mib} {
		for _, jobBytes := range []int{50_000, 1000} {
			t.Run(fmt.Sprintf("%dMiB-%dkB", size/mib, jobBytes/1000), func(t *testing.T) {
				nodes := startOnImages(t, 3, size, "")
				newBacklog(t, nodes, jobBytes).pad()
				for _, w := range workers {
					t.Run(w.name, func(t *testing.T) { newBacklog(t, nodes, jobBytes).cycle(w.fill, w.drain) })
				}
				nodes.Agree()
			})
		}
	}
}

// Release 0.4.0 keeps a copy of each large job that is popped, until the disk has no room for a flush.
// Today's build then has to migrate the node on that full disk.
func TestAStuckNodeRecoversWhenItIsUpgraded(t *testing.T) {
	needed(t)
	old := harness.Releases[slices.IndexFunc(harness.Releases, func(r harness.Release) bool { return r.Version == "0.4.0" })]
	b := newBacklog(t, startOnImages(t, 1, 300*mib, old.Build(t)), 50_000)
	b.push()
	conn := b.dial(0)
	for popped := time.Now(); time.Since(popped) < queueFullFor; {
		switch reply := b.send(conn, "LPOP", "jobs"); {
		case reply.Kind == respclient.Bulk:
			b.ran(reply.Text[:idBytes])
			popped = time.Now()
		case reply.Kind != respclient.Error:
			t.Fatal("the old node has drained the queue, so this proves nothing")
		}
	}
	t.Logf("stuck with %d jobs left; on disk: %s", len(b.waiting), b.used(t))
	node, began := b.Nodes[0], time.Now()
	node.Kill()
	node.Wait()
	node.Upgrade()
	node.Start()
	b.retry(conn, "LLEN", "jobs")
	t.Logf("it serves reads %.0f s after the upgrade; on disk: %s", time.Since(began).Seconds(), b.used(t))
	b.pop()
	if len(b.waiting) > 1 { // the pop that hung was lost with its connection
		t.Errorf("%d jobs were lost", len(b.waiting))
	}
	t.Logf("the queue is empty after %.0f s", time.Since(began).Seconds())
	b.Eventually("the copies have expired", 10*time.Minute, b.Healthy)
	b.retry(conn, "SET", "key", "value")
	t.Logf("it takes puts after %.0f s", time.Since(began).Seconds())
}

// cycle fills the disks and drains the queue, while a client reads.
func (b *backlog) cycle(fill, drain func(*backlog)) {
	t, began := b.t, time.Now()
	ctx, stop := context.WithCancel(t.Context())
	var reader sync.WaitGroup
	defer reader.Wait()
	defer stop()
	reader.Go(func() { b.keepReading(ctx) })

	fill(b)
	t.Logf("%d jobs were added in %.0f s; on disk: %s", len(b.waiting), time.Since(began).Seconds(), b.used(t))
	if len(b.waiting) == 0 || b.Healthy() {
		t.Fatal("the jobs have not filled the disks")
	}
	began = time.Now()
	drain(b)
	t.Logf("they ran in %.0f s, with the refusals %v", time.Since(began).Seconds(), b.refusals)
	if len(b.waiting) > 0 {
		t.Errorf("%d jobs were lost", len(b.waiting))
	}
	began = time.Now()
	b.Eventually("all disks have space, and all replicas have caught up", emptied, b.Healthy)
	b.retry(b.dial(0), "SET", "key", "value")
	t.Logf("healthy %.0f s later; on disk: %s", time.Since(began).Seconds(), b.used(t))
}

func (b *backlog) keepReading(ctx context.Context) {
	conn := b.dial(1)
	for i := 0; harness.Pause(ctx, 100*time.Millisecond); i++ {
		for _, key := range []string{"jobs", fmt.Sprint("in any shard ", i)} {
			if reply := b.send(conn, "LLEN", key); reply.Kind == respclient.Error {
				b.t.Errorf("a read of %q failed: %v", key, reply)
			}
		}
	}
}

// pad leaves room for about maxJobs.
func (b *backlog) pad() {
	metrics, err := harness.Scrape(b.Nodes[0].Admin)
	harness.Check(b.t, err)
	free, err := metrics.Sum("ringfort_disk_free_bytes")
	harness.Check(b.t, err)
	low, err := metrics.Sum("ringfort_disk_low_bytes")
	harness.Check(b.t, err)
	conn, random, value := b.dial(0), rand.NewChaCha8([32]byte{}), make([]byte, mib/4)
	for left := int64(free-1.25*low) - *maxJobs*int64(b.jobBytes); left > 0 && !b.t.Failed(); left -= int64(len(value)) {
		_, _ = random.Read(value) // it never fails
		b.retry(conn, "RPUSH", "padding", string(value))
	}
}

func (b *backlog) push() {
	b.onAllNodes(func(i int, conn *respclient.Client) {
		random, payload := rand.NewChaCha8([32]byte{1, byte(i)}), make([]byte, b.jobBytes-idBytes)
		for taken := time.Now(); time.Since(taken) < queueFullFor; {
			var jobs []string
			for range 50_000 / b.jobBytes {
				_, _ = random.Read(payload) // it never fails
				jobs = append(jobs, fmt.Sprintf("%0*d%s", idBytes, b.nextID.Add(1), payload))
			}
			if b.send(conn, append([]string{"RPUSH", "jobs"}, jobs...)...).Kind == respclient.Error {
				continue
			}
			taken = time.Now()
			for _, job := range jobs {
				b.added(job[:idBytes])
			}
		}
	})
}

func (b *backlog) pop() {
	b.onAllNodes(func(_ int, conn *respclient.Client) {
		for {
			job := b.retry(conn, "LPOP", "jobs")
			if job.Kind != respclient.Bulk {
				return
			}
			b.ran(job.Text[:idBytes])
		}
	})
}

// move gives each worker its own list of active jobs, and most of those are in other shards.
func (b *backlog) move() {
	b.onAllNodes(func(i int, conn *respclient.Client) {
		active := fmt.Sprint("active ", i)
		for {
			job := b.retry(conn, "BLMOVE", "jobs", active, "LEFT", "RIGHT", "1")
			if job.Kind != respclient.Bulk {
				job = b.retry(conn, "LINDEX", active, "0") // left by a move whose outcome was unknown
			}
			if job.Kind != respclient.Bulk {
				return
			}
			b.ran(job.Text[:idBytes])
			b.retry(conn, "LREM", active, "1", job.Text)
		}
	})
}

func (b *backlog) bullMQ(role string, note func(id string)) {
	var problems bytes.Buffer
	cmd := exec.CommandContext(b.t.Context(), "node", "../../redis/apps/programs/bullmq_backlog.js", role, fmt.Sprint(b.jobBytes))
	cmd.Env, cmd.Stderr = append(os.Environ(), "REDIS_URL=redis://"+b.Nodes[0].Redis, "PREFIX="+*bullMQPrefix), &problems
	harness.EndWithParent(cmd)
	out, err := cmd.Output()
	if err != nil {
		b.t.Fatalf("BullMQ: %v\n%s", err, &problems)
	}
	for id := range strings.FieldsSeq(string(out)) {
		note(id)
	}
	for line := range strings.Lines(problems.String()) {
		b.refused(fmt.Sprintf("%.60s", strings.TrimSpace(line)))
	}
}

func (b *backlog) onAllNodes(work func(i int, conn *respclient.Client)) {
	var clients sync.WaitGroup
	for i := range queueClients {
		clients.Go(func() { work(i, b.dial(i)) })
	}
	clients.Wait()
}

func (b *backlog) dial(i int) *respclient.Client {
	conn := respclient.New(func(ctx context.Context, address string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", address)
	}, b.Nodes[i%len(b.Nodes)].Redis)
	b.t.Cleanup(conn.Close)
	return conn
}

// send returns every failure as an error reply, after a pause.
func (b *backlog) send(conn *respclient.Client, args ...string) respclient.Reply {
	ctx, cancel := context.WithTimeout(b.t.Context(), stuckAfter)
	defer cancel()
	reply, err := conn.Do(ctx, args...)
	if err != nil {
		reply = respclient.Reply{Kind: respclient.Error, Text: "CONNECTION " + err.Error()}
	}
	if reply.Kind == respclient.Error {
		harness.Pause(ctx, 100*time.Millisecond)
	}
	return reply
}

// retry fails the test if a command keeps being refused.
func (b *backlog) retry(conn *respclient.Client, args ...string) (reply respclient.Reply) {
	for began := time.Now(); time.Since(began) < stuckAfter; b.refused(reply.Code()) {
		reply = b.send(conn, args...)
		if reply.Kind != respclient.Error {
			return reply
		}
	}
	b.t.Errorf("%s is stuck: %v; on disk: %s", args[0], reply, b.used(b.t))
	return reply
}

func (b *backlog) added(id string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.waiting[id] = true
}

func (b *backlog) ran(id string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.waiting, id)
}

func (b *backlog) refused(code string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.refusals[code]++
}
