package refusals

import (
	"context"
	"errors"
	"strings"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testing/quotafs"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/tests/sites"
)

// reason makes a cluster refuse. begin returns when it does, and end lifts the cause.
type reason struct {
	begin        func(*world) (end func())
	fromTheStart bool // the cluster has never served
	nodes        int  // 1 by default
	tune         func(int, *raftstore.Options)
}

// await polls with a put until the cluster refuses it in a certain way.
func (w *world) await(user string, valueBytes int, refusal error) {
	kv := w.client(user)
	nodetest.Await(w.t, "a put is refused", func() bool {
		ctx, cancel := context.WithTimeout(w.t.Context(), 100*time.Millisecond)
		defer cancel()
		_, err := kv.Put(ctx, prefix+"filler", make([]byte, valueBytes))
		return errors.Is(err, refusal)
	})
}

var quota = reason{begin: func(w *world) func() {
	// The filler comes first. Otherwise only keys that the observers delete might exceed the quota.
	_, err := w.client(app).Put(w.call(), prefix+"filler", make([]byte, 2000))
	w.must(err)
	w.must(w.SetQuota(w.t.Context(), 0, prefix, 1000))
	w.await(app, 2000, client.ErrQuotaExceeded)
	return func() { w.must(w.SetQuota(w.t.Context(), 0, prefix, 1<<30)) }
}}

var lowDisk = reason{begin: func(w *world) func() {
	w.disks[0].FillUp(50 << 20)
	w.await(app, 1, client.ErrNoSpace)
	return func() { w.disks[0].FillUp(250 << 20) }
}}

// One large put leaves the user in debt for the whole refusal.
var userLimit = reason{begin: func(w *world) func() {
	limit := func(bytesPerSecond uint64) {
		w.Access.Users[0].Limits = &adminv1.UserLimits{MaxBandwidth: bytesPerSecond}
		w.StoreAccess()
	}
	limit(1 << 10)
	w.await(app, 500<<10, kverr.Overloaded)
	return func() { limit(0) }
}}

// No flush of the state succeeds, so the logs fill up.
var overload = reason{
	tune: func(_ int, o *raftstore.Options) {
		o.MaxLogBytes = 256 << 10
		o.LogBytesPerShard = 64 << 10
		o.FlushBytes = 64 << 10
		o.MemTableBytes = 8 << 20
	},
	begin: func(w *world) func() {
		isTable := func(name string) bool { return strings.Contains(name, "/state/") && strings.HasSuffix(name, ".sst") }
		w.disks[0].Behave(quotafs.Behaviour{Deny: isTable})
		w.await(nodetest.Root, 50<<10, kverr.Overloaded)
		return func() { w.disks[0].Behave(quotafs.Behaviour{}) }
	},
}

var permission = reason{begin: func(w *world) func() {
	w.Access.Users[0].Roles = nil
	w.StoreAccess()
	return w.ResetAccess
}}

var noQuorum = reason{nodes: 3, begin: func(w *world) func() {
	nodetest.LoseNodes(w.Servers[1:]...)
	time.Sleep(2 * time.Second) // until a leader's lease has ended
	return func() { nodetest.StartNodes(w.t, w.Servers[1:]...) }
}}

// Clients reach all nodes, but n1 reaches no other.
var cutOff = reason{nodes: 3, begin: func(w *world) func() {
	nodetest.EachLink(w.Servers[:1], w.Servers[1:], w.Network.CutBoth)
	time.Sleep(2 * time.Second)
	return func() { nodetest.EachLink(w.Servers[:1], w.Servers[1:], w.Network.HealBoth) }
}}

// record gives a cluster the schedule that its role needs.
func (w *world) record(c *nodetest.Cluster) {
	schedule := &adminv1.BackupSchedule{Location: scheduleLocation, EveryUs: 3600e6, KeepUs: 3600e6, Continuous: true, ChangesEveryUs: 1e6}
	w.must(c.ScheduleBackups(w.t.Context(), schedule))
	nodetest.Await(w.t, "changes are recorded", func() bool {
		status, _ := c.Backups()
		return status.GetProgress().GetChangesUntilUs() > 0
	})
}

var standby = reason{fromTheStart: true, begin: func(w *world) func() {
	primary := nodetest.StartSecure(w.t, nodetest.Options{Nodes: 1, Shards: 1, Seed: 1, Backups: w.locations()}, appRole)
	w.record(primary)
	w.must(errorOf(sites.ChangeRole(w.t, w.Cluster, adminv1.StandbyClient.Follow, &adminv1.FollowRequest{Location: scheduleLocation})))
	sites.AwaitRole(w.t, w.Cluster, "the standby follows", func(s *health.Standby) bool { return s.State == "following" })
	return func() {
		w.must(errorOf(sites.ChangeRole(w.t, w.Cluster, adminv1.StandbyClient.Promote, &adminv1.PromoteRequest{Rehearsal: true})))
	}
}}

var demoted = reason{begin: func(w *world) func() {
	w.record(w.Cluster)
	demote := func(cancel bool) error {
		return errorOf(sites.ChangeRole(w.t, w.Cluster, adminv1.StandbyClient.Demote, &adminv1.DemoteRequest{Cancel: cancel}))
	}
	if err := demote(false); errors.Is(err, kverr.Conflict) {
		jobs := adminv1.NewDeleteJobsClient(w.ConnAs(nodetest.Root, 0))
		w.must(errorOf(jobs.CancelDeleteJob(w.t.Context(), &adminv1.DeleteJobRequest{Id: "job"})))
		w.must(demote(false))
	}
	return func() { w.must(demote(true)) }
}}

var expiredLease = reason{begin: func(w *world) func() {
	w.record(w.Cluster)
	w.must(errorOf(sites.ChangeRole(w.t, w.Cluster, adminv1.StandbyClient.SetLease, &adminv1.SetLeaseRequest{LengthUs: 10e6})))
	w.mount.Down.Store(true)
	w.await(app, 1, kverr.Unavailable)
	return func() { w.mount.Down.Store(false) }
}}

var restoring = reason{fromTheStart: true, begin: func(w *world) func() { return w.BeginRestore(w.t, "backup") }}
