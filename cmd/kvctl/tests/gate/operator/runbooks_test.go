package operator

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/tests/manual"
)

// printsBlock runs a command as expect does, and compares its output with a block of a runbook.
func (o *operator) printsBlock(block string, want int, command string, parts ...string) {
	o.t.Helper()
	o.matchesBlock(block, o.expect(want, command, parts...))
}

func (o *operator) matchesBlock(block, output string) {
	o.t.Helper()
	if err := manual.Check(block, output); err != nil {
		o.t.Error(err)
	}
}

// The steps of docs/operate/quotas.md, from the application's error to its next successful write.
func TestTheRunbookFindsTheCauseOfAFullQuota(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const measured = 10 * time.Second
		o := operate(t, nodetest.Start(t, nodetest.Options{Nodes: 1, Shards: 1}))
		o.printsBlock("quotas-set", exit.OK, "quota set app/ 10KiB")
		o.expect(exit.OK, "quota set jobs/ 1MiB --database 3")
		o.expect(exit.Usage, "quota set app/* 10KiB", "not a pattern")
		o.expect(exit.OK, "quota set --hex 612a 10KiB")
		o.expect(exit.OK, "quota remove a*")
		o.putKeys("app/users/", 100)
		o.putKeys("app/logs/", 1000)
		o.expect(exit.OK, "put app/config v")
		time.Sleep(measured)

		application := o.client()
		_, err := application.Put(t.Context(), "app/users/17", []byte("v"))
		o.matchesBlock("quotas-error", fmt.Sprint(err))
		o.printsBlock("quotas-status", exit.OK, "cluster status --check")
		o.printsBlock("quotas-list-exceeded", exit.OK, "quota list")
		o.printsBlock("quotas-ls", exit.OK, "ls app/ --bytes --database 0", "app/logs/\t1000\t")

		o.printsBlock("quotas-raise", exit.OK, "quota set app/ 11KiB --database 0")
		o.expect(exit.OK, "delete-range app/logs/ --database 0 --yes")
		time.Sleep(measured)
		o.printsBlock("quotas-list-ok", exit.OK, "quota list")
		_, err = application.Put(t.Context(), "app/users/17", []byte("v"))
		o.must(err)
	})
}

// The steps of docs/operate/divergence.md for a replica that has the only copy of a write.
func TestTheRunbookRebuildsADivergedReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := operate(t, nodetest.Start(t, nodetest.Options{Shards: 1}))
		o.expect(exit.OK, "put other v") // the manual's output has several keys
		replica := o.ForkN1(t, false).Replica
		time.Sleep(5 * time.Second)
		o.printsBlock("divergence-status-diverged", exit.OK, "cluster status")
		o.printsBlock("divergence-rebuild", exit.OK, "shard rebuild 2 --node n1 --yes")
		o.printsBlock("divergence-status-rebuilt", exit.OK, "cluster status --check")

		file := o.home + "/replica.ndjson.gz"
		o.printsBlock("repair-set-aside-list", exit.OK, "shard set-aside list")
		o.expect(exit.OK, fmt.Sprint("shard set-aside export ", replica, " --file ", file))
		o.expect(exit.OK, "import --if-absent "+file)
		o.printsBlock("repair-set-aside-compare", exit.Unhealthy, "import --verify-only "+file)
	})
}

// The steps of docs/operate/repair.md for a cluster that has lost two of its three nodes.
func TestTheRunbookRecoversALostQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := operate(t, nodetest.Start(t, nodetest.Options{Shards: 1}))
		o.putKeys("a/", 10)
		o.Network.CutBoth(0, 1)
		o.Network.CutBoth(0, 2)
		time.Sleep(20 * time.Second)
		_, _, refusal := o.run([]int{0}, "node replace n2")
		o.matchesBlock("repair-partition", refusal)
		o.heal()
		time.Sleep(20 * time.Second)

		o.loseMajority(func() {})
		o.printsBlock("repair-status-no-quorum", exit.OK, "cluster status")
		o.printsBlock("repair-recover-dry-run", exit.OK, "shard recover")
		o.printsBlock("repair-recover", exit.OK, "shard recover --yes")
		o.printsBlock("repair-status-recovered", exit.OK, "cluster status")
		o.bringBack(0, 1)
		o.expect(exit.OK, "cluster status --check", ": healthy\n")
	})
}

func TestTheRunbookShowsAHungDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := operate(t, nodetest.Start(t, nodetest.Options{Shards: 1}))
		o.Servers[1].HangLog()
		time.Sleep(8 * time.Second)
		o.printsBlock("disk-status-stalled", exit.OK, "cluster status")
		o.Servers[1].Unhang()
		time.Sleep(5 * time.Second)
		o.expect(exit.OK, "cluster status --check", ": healthy\n")
	})
}

func TestTheRunbookShowsWhichNodeSlowsWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := operate(t, nodetest.Start(t, nodetest.Options{Shards: 1, Latency: 2 * time.Millisecond}))
		o.LeadBy(t, 2, o.Servers[0])
		o.Servers[2].SlowApply(800 * time.Millisecond) // slower than one client writes
		writer := o.client()
		ctx, stop := context.WithCancel(t.Context())
		var writing sync.WaitGroup
		writing.Go(func() {
			for ctx.Err() == nil {
				if _, err := writer.Put(ctx, "k", make([]byte, 4<<10)); err != nil && ctx.Err() == nil {
					t.Error(err)
				}
			}
		})
		time.Sleep(8 * time.Second)
		o.printsBlock("overload-status", exit.OK, "cluster status")
		stop()
		writing.Wait()
		o.expect(exit.OK, "put large "+strings.Repeat("v", 900<<10)) // uses up several seconds of the budget
		o.printsBlock("overload-error", exit.Unavailable, "put k v --timeout 500ms")
		o.Servers[2].SlowApply(0)
		time.Sleep(30 * time.Second)
		if out := o.expect(exit.OK, "cluster status --check"); strings.Contains(out, "limits the writes") {
			t.Errorf("the warning outlasts the load:\n%s", out)
		}
	})
}

// The steps of docs/operate/history.md for a history that its size limits.
func TestTheRunbookLengthensAShortHistory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := operate(t, nodetest.Start(t, nodetest.Options{Nodes: 1, Shards: 1}))
		o.printsBlock("history-status-complete", exit.OK, "cluster status")
		o.expect(exit.OK, "settings set history-bytes 1MiB")
		writer := o.client()
		value := make([]byte, 512<<10)
		_, _ = rand.NewChaCha8([32]byte{}).Read(value)
		for range 4 {
			_, err := writer.Put(t.Context(), "k", value)
			o.must(err)
			time.Sleep(5 * time.Second)
		}
		o.printsBlock("history-status-limited", exit.OK, "cluster status")
		o.expect(exit.OK, "settings set history-bytes 200GiB")
		time.Sleep(10 * time.Second)
		o.printsBlock("history-status-growing", exit.OK, "cluster status")
	})
}

// The steps of docs/operate/maintenance.md.
func TestTheRunbookTakesANodeOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := operate(t, nodetest.Start(t, nodetest.Options{Shards: 1}))
		o.printsBlock("maintenance-cordon", exit.OK, "node cordon n2 --for 1h")
		o.must(o.Servers[1].Stop())
		time.Sleep(10 * time.Second)
		o.printsBlock("maintenance-status", exit.OK, "cluster status")
		o.bringBack(1)
		o.printsBlock("maintenance-ready", exit.OK, "node ready n2 --caught-up")
		o.printsBlock("maintenance-uncordon", exit.OK, "node uncordon n2")
	})
}

// The steps of docs/operate/delete.md, beside an application that still writes.
func TestTheRunbookDeletesARange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := operate(t, nodetest.Start(t, nodetest.Options{Nodes: 1, Shards: 1}))
		o.putKeys("logs/", 100)
		o.putKeys("users/", 10)
		o.printsBlock("delete-ls", exit.OK, "ls --bytes")
		o.printsBlock("delete-dry-run", exit.OK, "delete-range logs/ --dry-run", "100")
		o.printsBlock("delete-done", exit.OK, "delete-range logs/ --yes", "100")

		o.putKeys("logs/", 100)
		job := strings.TrimSpace(o.expect(exit.OK, "delete-range logs/ --yes --detach --rate 10"))
		time.Sleep(3 * time.Second)
		o.printsBlock("delete-job-list", exit.OK, "job list")
		o.putKeys("logs/", 100)
		o.printsBlock("delete-skipped", exit.OK, "job wait "+job)
	})
}
