package commands

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

// start runs kvctl in the background. Both functions wait for it, and return its outputs.
func (s site) start(code int, args ...string) (wait, kill func() string) {
	ctx, cancel := context.WithCancelCause(s.Context())
	var running sync.WaitGroup
	var stdout, stderr string
	running.Go(func() { stdout, stderr = s.outputs(ctx, code, "", args...) })
	wait = func() string {
		running.Wait()
		cancel(nil)
		return stdout + stderr
	}
	return wait, func() string {
		cancel(exit.ErrInterrupted)
		return wait()
	}
}

func (s site) wantIn(text string, wants ...string) {
	s.Helper()
	for _, want := range wants {
		if !strings.Contains(text, want) {
			s.Errorf("%q is missing from:\n%s", want, text)
		}
	}
}

func restoreArgs(dir, flags string) []string {
	return append([]string{"backup", "restore", "--from", dir}, strings.Fields(flags)...)
}

// transfer keeps moving 1 between accounts in different slots, whose sum therefore stays 0.
func (s site) transfer(accounts int) (stop func()) {
	ctx, cancel := context.WithCancel(s.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for i := 0; clock.Sleep(ctx, 100*time.Millisecond) == nil; i++ {
			from, to := fmt.Sprint("account", i%accounts), fmt.Sprint("account", (i+1+i/accounts%3)%accounts)
			s.must(s.kv.Txn().Then(client.OpAdd(from, -int64(i)), client.OpAdd(to, int64(i))).Commit(s.Context(), client.CrossSlot()))
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}

// The second process starts when "latest" and "-7s" mean a later time, and after a newer backup.
func TestBK8_AllProcessesRestoreTheSameTime(t *testing.T) {
	const accounts = 16
	synctest.Test(t, func(t *testing.T) {
		source, dir := newSite(t, 3), t.TempDir()
		source.load(exit.OK, numberedRecords(100))
		defer source.follow(exit.OK, dir)()
		defer source.transfer(accounts)()
		for _, at := range []string{"latest", "-7s"} {
			target, args := newSite(t, 2), restoreArgs(dir, "--parts 2 --rate 200 -o json --at "+at)
			time.Sleep(8 * time.Second)
			first, _ := target.start(exit.OK, args...)
			time.Sleep(3 * time.Second)
			source.kvctl("backup", "create", "--to", dir)
			time.Sleep(time.Second)
			second, notes := target.outputs(t.Context(), exit.OK, "", args...)
			target.wantIn(notes, "restoring part 2 of 2", "the restore is complete: 116 records")
			target.wantIn(first(), "restoring part 1 of 2", second)
			sum := 0
			for item, err := range target.kv.Scan(t.Context(), client.Prefix("account")) {
				target.must(nil, err)
				balance, err := strconv.Atoi(string(item.Value))
				target.must(nil, err)
				sum += balance
			}
			if sum != 0 {
				t.Errorf("--at %s: the accounts add up to %d", at, sum)
			}
		}
	})
}

func TestBK8_AProcessThatDiffersIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source, target, dir, stale, other := newSite(t, 1), newSite(t, 1), t.TempDir(), t.TempDir(), t.TempDir()
		source.load(exit.OK, numberedRecords(100))
		source.kvctl("backup", "create", "--to", other)
		time.Sleep(time.Second) // the next backup gets another ID
		stop := source.follow(exit.OK, dir)
		source.must(nil, os.CopyFS(stale, os.DirFS(dir)))
		source.kvctl("put", "later", "")
		stop()
		target.wantStderr(exit.Usage, "--parts is for full restores", restoreArgs(dir, "--parts 2 --prefix k")...)
		target.wantStderr(exit.Usage, "from 1 to 64", restoreArgs(dir, "--parts 65")...)

		_, kill := target.start(exit.Interrupted, restoreArgs(dir, "--at latest --parts 2 --rate 10")...)
		time.Sleep(3 * time.Second)
		for _, flags := range []string{
			"--at latest", "--at latest --parts 3", "--at -1s --parts 2", "--at latest --parts 2 --resume-ttls",
			"--at latest --parts 2 --partial-txns", "--at latest --parts 2 --no-access", "--at latest --parts 2 --no-settings",
		} {
			target.wantStderr(exit.Conflict, "--at latest --parts 2, or run", restoreArgs(dir, flags)...)
		}
		target.wantStderr(exit.Conflict, "a backup that is not in", restoreArgs(other, "--at latest --parts 2")...)
		target.wantStderr(exit.Conflict, "other recorded changes", restoreArgs(stale, "--at latest --parts 2")...)

		var status struct{ Restoring string }
		target.must(nil, json.Unmarshal([]byte(target.kvctl("cluster", "status", "-o", "json")), &status))
		kill()
		id, _, _ := strings.Cut(status.Restoring, "@")
		target.kvctl(restoreArgs(dir, "--at latest --parts 2 --id "+id)...)
		target.wantLines(source.kvctl("export"))
	})
}

// The killed process has finished the keys of the first pack, so its successor does not need that.
func TestBK10_AProcessTakesOverFromTheCheckpoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source, target, dir := newSite(t, 8), newSite(t, 1), t.TempDir()
		lines := numberedRecords(400) + `{"key":"{b}list","list":["x"]}` + "\n" + `{"db":3,"key":"{a}large","value":"` + strings.Repeat("v", 2000) + `"}` + "\n"
		source.load(exit.OK, lines)
		source.kvctl("settings", "set", "slow-request-threshold", "3s")
		source.kvctl("backup", "create", "--to", dir)
		target.kvctl("settings", "set", "max-value-bytes", "1024")
		_, kill := target.start(exit.Interrupted, restoreArgs(dir, "--parts 2 --rate 100")...)
		time.Sleep(25 * time.Second)
		target.wantIn(target.run(t.Context(), exit.Unhealthy, "", "cluster", "status", "--check"),
			"2 of 2 parts are missing: slots 0-8191 (held by ", "slots 8192-16383 (no process)", "--parts 2")
		kill()

		manifest, err := backup.Find(t.Context(), locations.Dir(dir), "")
		target.must(nil, err)
		pack := manifest.Ranges[0].Packs[0]
		target.must(nil, os.WriteFile(filepath.Join(dir, "packs", pack.SHA256), make([]byte, pack.Bytes), 0o600))
		target.wantIn(target.kvctl(restoreArgs(dir, "--parts 2 -o json")...), `"records": 402`, `"slow-request-threshold": "3s"`)
		target.wantLines(lines)
		target.wantSetting("max-value-bytes", "1024")
		target.kvctl("cluster", "status", "--check")
	})
}

func TestBK10_AShardThatIsLostDuringARestoreIsRestoredAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lines := numberedRecords(400)
		dir, target := backedUp(t, lines), newSite(t, 2)
		first, _ := target.start(exit.Conflict, restoreArgs(dir, "--parts 2 --rate 100")...)
		nodetest.Await(t, "the first part is done", func() bool {
			time.Sleep(10 * time.Second)
			return strings.Contains(target.kvctl("cluster", "status"), "1 of 2 parts are missing")
		})
		target.cluster.LoseReplicas(2)
		target.wantStderr(exit.Conflict, "without --from", "shard", "recreate", "2", "--yes", "--discard-replicas", "--from", dir, "--id", "2")
		target.kvctl("shard", "recreate", "2", "--yes", "--discard-replicas")
		target.wantIn(first(), "a shard has lost restored keys")
		target.kvctl(restoreArgs(dir, "--parts 2")...)
		target.wantLines(lines)
	})
}

func TestBK9_AbandoningStopsAllProcesses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source, target, dir, lines := newSite(t, 1), newSite(t, 2), t.TempDir(), numberedRecords(400)
		source.load(exit.OK, lines)
		source.kvctl("backup", "create", "--to", dir)
		var processes []func() string
		for range 3 { // one of them waits
			wait, _ := target.start(exit.Conflict, restoreArgs(dir, "--parts 2 --rate 200")...)
			processes = append(processes, wait)
		}
		time.Sleep(6 * time.Second)
		target.kvctl("backup", "abandon-restore", "--delete-keys")
		for _, wait := range processes {
			target.wantIn(wait(), "the restore was abandoned")
		}
		target.wantLines("")
		target.kvctl(restoreArgs(dir, "")...)
		target.wantLines(lines)
	})
}

func TestAnInterruptedRestoreCanBeSharedWithinItsRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source, target, dir, lines := newSite(t, 1), newSite(t, 2), t.TempDir(), numberedRecords(400) // 4,000 bytes
		source.load(exit.OK, lines)
		source.kvctl("backup", "create", "--to", dir)
		_, kill := target.start(exit.Interrupted, restoreArgs(dir, "--rate 200")...)
		time.Sleep(2 * time.Second)
		kill()
		began := time.Now()
		var processes []func() string
		for range 4 {
			wait, _ := target.start(exit.OK, restoreArgs(dir, "--parts 4 --rate 200")...)
			processes = append(processes, wait)
		}
		for _, wait := range processes {
			target.wantIn(wait(), "the restore is complete: 400 records")
		}
		if took := time.Since(began); took < 17*time.Second || took > 25*time.Second {
			t.Errorf("the remaining 3,600 bytes took %s at 200 bytes per second", took)
		}
		target.wantLines(lines)
	})
}

// The leader of the system shard writes the mark and the plan in two steps.
func TestASharedRestoreBeginsDespiteAFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source, dir, lines := newSite(t, 1), t.TempDir(), numberedRecords(20)
		source.load(exit.OK, lines)
		source.kvctl("backup", "create", "--to", dir)
		target := siteOf(t, nodetest.Options{Nodes: 3, Shards: 1, Latency: 10 * time.Millisecond})
		leader := target.cluster.Servers[1]
		target.cluster.LeadBy(t, shardmap.SystemShard, leader)
		wait, _ := target.start(exit.OK, restoreArgs(dir, "--parts 2")...)
		for leader.Node().Map().Restoring() == "" {
			time.Sleep(time.Millisecond)
		}
		leader.Crash(0, nil)
		wait()
		target.wantLines(lines)
	})
}

// removeUsersFrom makes the only backup of a directory like one of an early release.
func (s site) removeUsersFrom(dir string) {
	manifest, err := backup.Find(s.Context(), locations.Dir(dir), "")
	s.must(nil, err)
	files, err := filepath.Glob(filepath.Join(dir, "*", manifest.ID+"*"))
	s.must(nil, err)
	manifest.Access = nil
	data, err := json.Marshal(manifest)
	s.must(nil, err)
	_, oldSum, _ := strings.Cut(manifest.ID, "-")
	newSum := fmt.Sprintf("%x", sha256.Sum256(data))[:len(oldSum)]
	s.must(nil, os.Remove(files[0]))
	s.must(nil, os.WriteFile(strings.Replace(files[0], oldSum, newSum, 1), data, 0o600))
}

func TestEveryProcessWarnsIfUsersWereNotRestored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source, target, dir := newSite(t, 1), newSite(t, 1), t.TempDir()
		source.load(exit.OK, numberedRecords(100))
		source.kvctl("backup", "create", "--to", dir)
		source.removeUsersFrom(dir)
		first, _ := target.start(exit.OK, restoreArgs(dir, "--parts 2 --rate 200")...)
		second, _ := target.start(exit.OK, restoreArgs(dir, "--parts 2 --rate 200")...)
		target.wantIn(first(), "warning: users and roles were not restored")
		target.wantIn(second(), "warning: users and roles were not restored")
		target.wantIn(first()+second(), "has completed the restore; check its output")
	})
}

// With two shards and three parts, two processes need each shard. A relative time differs between them.
func TestSeveralProcessesFormACluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source, dir := newSite(t, 2), t.TempDir()
		source.load(exit.OK, numberedRecords(400)+`{"key":"{b}list","list":["x"]}`+"\n")
		defer source.follow(exit.OK, dir)()
		source.kvctl("del", "k0007")
		time.Sleep(10 * time.Second)
		for shards, at := range map[string]string{"2": "latest", "7": "-7s"} {
			target := site{T: t, cluster: nodetest.New(t, nodetest.Options{Latency: time.Millisecond}), home: t.TempDir()}
			for _, s := range target.cluster.Servers {
				target.must(nil, s.Start())
			}
			time.Sleep(2 * time.Second)
			var processes []func() string
			for range 3 {
				wait, _ := target.start(exit.OK, "cluster", "init", "--from", dir, "--at", at, "--parts", "3", "--shards", shards)
				time.Sleep(time.Millisecond)
				processes = append(processes, wait)
			}
			for _, wait := range processes {
				target.wantIn(wait(), "the restore is complete: 400 records")
			}
			target.wantLines(source.kvctl("export"))
			target.kvctl("cluster", "status", "--check")
		}
	})
}
