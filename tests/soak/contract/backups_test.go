package contract

import (
	"context"
	"encoding/json"
	"flag"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/local"
	"github.com/ringfort/ringfort/tests/harness"
)

var backupsWanted = flag.Int("contract.backups", 3, "how many backups, and how many points in time, of the bank are restored")

const (
	// Exit codes of kvctl.
	exitNotFound    = 3
	exitUnavailable = 5
	// stepTimeout bounds the wait for a backup, a segment or a transfer on a busy machine.
	stepTimeout = 2 * time.Minute
	// transfersBetween is the least number of transfers between two backups.
	transfersBetween = 100
)

// Backups and points in time of a bank are taken and restored while it makes transfers across shards.
func TestRestoresHaveWholeTransactions(t *testing.T) {
	seed, location := newSeed(t), t.TempDir()
	source := newOperator(newCluster(t))
	target := newOperator(harness.New(t, t.TempDir(), local.Config{Nodes: 1, Shards: 2, FirstPort: firstPort + 50}))
	b := openBank(t, source.client, seed)
	source.follow(location)

	var times []string
	full, repeated := 0, 0
	for i := range *backupsWanted {
		to := location
		if i%5 == 1 {
			to, full = t.TempDir(), full+1
		}
		id, attempts := source.backUp(to)
		repeated += min(1, attempts-1)
		target.restore("--from", to, "--id", id)
		switch i % 10 {
		case 4:
			source.whenAvailable("shard", "split", "2")
		case 8:
			source.whenAvailable("shard", "merge", "2")
		}
		goal := b.Writes() + transfersBetween
		harness.Eventually(t, "the bank makes transfers", stepTimeout, func() bool { return b.Writes() >= goal })
		switch {
		case i%5 == 2:
			times = append(times, "latest")
		case i%5 == 0:
			times = append(times, source.timeWithinTransfer().Format(time.RFC3339Nano))
		default:
			times = append(times, time.Now().Format(time.RFC3339Nano))
		}
	}

	var wentBack []time.Duration
	omitting, omitted := 0, 0
	for _, at := range times {
		done := target.restore("--from", location, "--at", at)
		omitting, omitted = omitting+min(1, done.Omitted), max(omitted, done.Omitted)
		if done.WentBack > 0 {
			wentBack = append(wentBack, time.Duration(done.WentBack)*time.Microsecond)
		}
	}
	if slices.Sort(wentBack); len(wentBack) == 0 {
		t.Fatal("no restore went back, although a time within a transfer was chosen")
	}
	t.Logf("%d writes committed; %d backups, of which %d were full and %d needed more than one attempt",
		b.Writes(), *backupsWanted, full, repeated)
	t.Logf("%d points in time, of which %d left out up to %d changes and %d went back, by %s in the median and %s at most",
		len(times), omitting, omitted, len(wentBack), wentBack[len(wentBack)/2], slices.Max(wentBack))
}

// operator runs kvctl against a cluster.
type operator struct {
	*testing.T
	cluster *harness.Cluster
	client  *client.Client
}

func newOperator(c *harness.Cluster) *operator { return &operator{c.T, c, c.Client()} }

// retry repeats a command that has to succeed for as long as it exits with the given code.
func (o *operator) retry(code int, args ...string) (r harness.Result, tries int) {
	o.Helper()
	ctx, cancel := context.WithTimeout(o.Context(), stepTimeout)
	defer cancel()
	for tries = 1; ; tries++ {
		if r = o.cluster.Kvctl(args...); r.Code == 0 {
			return r, tries
		}
		if r.Code != code || !harness.Pause(ctx, 200*time.Millisecond) {
			o.Fatal(r)
		}
	}
}

func (o *operator) whenAvailable(args ...string) (harness.Result, int) {
	o.Helper()
	return o.retry(exitUnavailable, args...)
}

// follow records changes until the test ends. It returns when their first backup is complete.
func (o *operator) follow(location string) {
	follower := o.cluster.Begin("backup", "follow", "--to", location, "--every", "1s")
	o.Cleanup(func() {
		if r := follower.Wait(); o.Failed() {
			o.Log(r)
		}
	})
	o.retry(exitNotFound, "backup", "verify", "--from", location)
}

// backUp returns the id of a new backup, and how many snapshots the cluster tried to take for it.
func (o *operator) backUp(location string) (id string, attempts int) {
	before := o.failedSnapshots()
	r, tries := o.whenAvailable("backup", "create", "--to", location)
	return strings.TrimSpace(r.Stdout), tries + o.failedSnapshots() - before
}

func (o *operator) failedSnapshots() (n int) {
	names, err := o.cluster.Names()
	harness.Check(o, err)
	for _, name := range names {
		log, err := os.ReadFile(o.cluster.LogPath(name))
		harness.Check(o, err)
		n += strings.Count(string(log), "could not take a consistent backup snapshot; retrying")
	}
	return n
}

// timeWithinTransfer returns a time at which one shard had applied a transfer and another had not.
func (o *operator) timeWithinTransfer() time.Time {
	ctx, cancel := context.WithTimeout(o.Context(), stepTimeout)
	defer cancel()
	versions := make(map[[16]byte]uint64)
	for ch, err := range o.client.Watch(ctx, client.All()) {
		harness.Check(o, err)
		if other := versions[ch.TxnID]; ch.TxnSlots > 1 && other != 0 && other != ch.Version {
			return time.UnixMicro(int64(min(other, ch.Version)))
		}
		versions[ch.TxnID] = ch.Version
	}
	panic("a watch ends with an error")
}

// restored is a part of what kvctl backup restore prints.
type restored struct {
	Omitted  int
	WentBack int64 `json:"went_back_us"`
}

// restore waits until the state has been recorded, restores it, checks it and deletes it again.
func (o *operator) restore(args ...string) (done restored) {
	o.Helper()
	r, _ := o.retry(exitNotFound, append([]string{"backup", "restore", "-o", "json"}, args...)...)
	harness.Check(o, json.Unmarshal([]byte(r.Stdout), &done))
	if err := checkTotal(o.Context(), o.client); err != nil {
		o.Errorf("%v after %v", err, r)
	}
	o.whenAvailable("delete-range", "--all", "--yes")
	return done
}
