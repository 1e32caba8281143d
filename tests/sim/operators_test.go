package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/node/backup/backupjob"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
	"github.com/ringfort/ringfort/tests/sites"
)

// Operators issue commands at random on both sites, while the location fails for either, and clients write to
// both. Each success must be true. Both sites may serve only after an operator has stated something false
// (SB13), and then only in the cases that docs/operate/disaster-recovery.md lists.
func TestSB7_OperatorsAtRandom(t *testing.T) {
	eachSeed(t, func(t *testing.T, seed uint64) {
		o := &operators{T: t, rng: rand.New(rand.NewPCG(seed, 0))}
		var followed locations.Storage = &o.location
		o.onCopy = seed%5 == 3
		if o.onCopy {
			followed = &sites.Copy{Source: &o.location}
		}
		o.east = o.newSite("east", 2*seed, []int{5, 1, 3, 1}[seed%4], &o.location)
		o.west = o.newSite("west", 2*seed+1, 1, followed)
		writing, stop := context.WithCancel(t.Context())
		var writer sync.WaitGroup
		writer.Go(func() { o.write(writing) })
		defer writer.Wait()
		defer stop()
		defer o.addDependents(seed)()
		o.setSchedule(o.east)
		o.insist("follow", func() bool {
			_, err := operate(o.west, adminv1.NewStandbyClient, adminv1.StandbyClient.Follow, &adminv1.FollowRequest{Location: "/east"})
			return err == nil
		})
		o.awaitStandby()
		writer.Go(func() { o.writeToWest(writing) })
		o.usesLeases = seed%3 == 2
		o.setLease(backup.MinLease)
		for step := 0; step < 12; step++ {
			o.act()
			o.checkOnePrimary()
			if o.promoted {
				step += 2
			}
		}
		o.finish()
	})
}

// operators is one such scenario. East is the first primary.
type operators struct {
	*testing.T
	rng        *rand.Rand
	location   nodetest.Bucket
	east, west *operatedSite

	acknowledged sync.Map // the time of each write to east, by key
	valueBytes   atomic.Int64
	westKeys     sync.Map     // the writes that west has acknowledged
	westServes   atomic.Bool  // it has acknowledged one
	overlaps     atomic.Int64 // writes that began after that, and that east has acknowledged

	onCopy              bool // west follows a one-way copy of the location
	scheduled, promoted bool
	mayHaveGap          bool // an operator has removed changes that the standby may need
	usesLeases          bool
	leased              bool // east is known to have a lease
	overridden          bool // an operator has falsely stated that east is stopped, or that west is not promoted
}

type operatedSite struct {
	*nodetest.Cluster
	o          *operators
	name, id   string
	mount      *sites.Mount
	nodeMounts []sites.Mount    // each leads to mount
	isolated   *nodetest.Server // reaches neither its peers nor the location
}

func (o *operators) must(err error) {
	if o.Helper(); err != nil {
		o.Fatal(err)
	}
}

func (o *operators) insist(what string, try func() bool) {
	for began := time.Now(); !try(); time.Sleep(2 * time.Second) {
		if time.Since(began) > 3*time.Minute {
			o.Fatalf("%s keeps failing", what)
		}
	}
}

func (o *operators) newSite(name string, seed uint64, nodes int, location locations.Storage) *operatedSite {
	mount := &sites.Mount{Location: location, Delay: between(o.rng, time.Millisecond, 40*time.Millisecond), CacheMissing: time.Duration(o.rng.IntN(2)) * time.Minute}
	s := &operatedSite{o: o, name: name, mount: mount, nodeMounts: make([]sites.Mount, nodes)}
	for i := range s.nodeMounts {
		s.nodeMounts[i].Location = mount
	}
	env := func(i int) backupjob.Environment {
		return backupjob.Environment{Open: func(string) (locations.Storage, error) { return &s.nodeMounts[i], nil }}
	}
	s.Cluster = nodetest.Start(o.T, nodetest.Options{Seed: seed, Nodes: nodes, Shards: 2, Backups: env, Configure: nodetest.WithAdmin})
	s.id = s.shardMap().ClusterID()
	return s
}

// addDependents puts them on east. The result ends them.
func (o *operators) addDependents(seed uint64) (stop func()) {
	kv, err := client.Open(o.Context(), o.east.Servers[0].Address(), client.WithDialer(o.east.Dial), client.WithClock(clock.NewVirtual()))
	o.must(err)
	end, err := startDependents(kv, "dependents/", seed)
	o.must(err)
	return func() {
		if err := end(); err != nil {
			o.Error(err)
		}
		_ = kv.Close() // east refuses it by now
	}
}

// operate makes one call to the leader of the system shard.
func operate[C, Q, R any](s *operatedSite, service func(grpc.ClientConnInterface) C, method func(C, context.Context, Q, ...grpc.CallOption) (R, error), req Q) (R, error) {
	ctx, cancel := context.WithTimeout(s.o.Context(), 3*time.Minute)
	defer cancel()
	s.o.must(s.AwaitLeaders(ctx))
	conn := s.Conn(s.Leader(shardmap.SystemShard).Index)
	defer conn.Close()
	resp, err := method(service(conn), ctx, req)
	s.o.Logf("%s %s: %T{%v}: %v", time.Now().Format(time.TimeOnly), s.name, req, req, err)
	return resp, err
}

func (s *operatedSite) use(ctx context.Context, do func(*client.Client) error) error {
	kv, err := client.Open(ctx, s.Servers[0].Address(), client.WithDialer(s.Dial), client.WithClock(clock.NewVirtual()))
	if err != nil {
		return err
	}
	defer kv.Close()
	return do(kv)
}

func (s *operatedSite) put(key string) error {
	return s.use(s.o.Context(), func(kv *client.Client) error {
		_, err := kv.Put(s.o.Context(), key, nil)
		return err
	})
}

func (s *operatedSite) serves() bool { return s.put("probe") == nil }

// offered returns the nodes to which a load balancer would send clients.
func (s *operatedSite) offered() (nodes []int) {
	for _, server := range s.Running() {
		if status, _ := s.HTTPGet(s.o.T, server.Index, "/primary"); status == http.StatusOK {
			nodes = append(nodes, server.Index)
		}
	}
	return nodes
}

func (s *operatedSite) seesLocation() bool {
	return !s.mount.Down.Load() && slices.ContainsFunc(s.Running(), func(server *nodetest.Server) bool {
		mount := &s.nodeMounts[server.Index]
		return !mount.Down.Load() && !mount.Unmounted.Load()
	})
}

func (s *operatedSite) shardMap() *shardmap.Map {
	s.o.must(s.AwaitLeaders(s.o.Context()))
	return s.Leader(shardmap.SystemShard).Node().Map()
}

// write alternates between the shards of east. Only one gets large values, so it falls behind in a backlog.
func (o *operators) write(ctx context.Context) {
	tags := []string{o.east.KeyOf(2), o.east.KeyOf(3)}
	err := o.east.use(ctx, func(kv *client.Client) error {
		for n := 0; clock.Sleep(ctx, 200*time.Millisecond) == nil; n++ {
			key := fmt.Sprintf("{%s}%d", tags[n%2], n)
			late := o.westServes.Load()
			if _, err := kv.Put(ctx, key, make([]byte, o.valueBytes.Load()*int64(n%2))); err != nil {
				continue
			}
			o.acknowledged.Store(key, time.Now())
			if late {
				o.overlaps.Add(1)
			}
		}
		return nil
	})
	if err != nil {
		o.Error(err)
	}
}

// writeToWest keeps trying while west is a standby, so that it finds the first moment at which west serves.
func (o *operators) writeToWest(ctx context.Context) {
	err := o.west.use(ctx, func(kv *client.Client) error {
		for n := 0; clock.Sleep(ctx, 300*time.Millisecond) == nil; n++ {
			key := fmt.Sprint("west/", n)
			if _, err := kv.Put(ctx, key, nil); err == nil {
				o.westKeys.Store(key, true)
				o.westServes.Store(true)
			}
		}
		return nil
	})
	if err != nil {
		o.Error(err)
	}
}

func (o *operators) act() {
	usual, other := o.east, o.west
	if o.rng.IntN(6) == 0 {
		usual, other = other, usual
	}
	actions := []func(){
		func() { o.setOutage(o.east, !o.east.mount.Down.Load()) },
		func() { o.setOutage(o.west, !o.west.mount.Down.Load()) },
		func() { o.setOutage(o.east, false); o.setOutage(o.west, false) },
		func() { o.leaveBacklog(); o.promote(o.west, "") },
		func() { o.restart(usual) },
		func() { o.promote(other, "") },
		func() { o.promote(other, []string{"lossless", "lossless", "force"}[o.rng.IntN(3)]) },
		func() { o.demote(usual) },
		func() { o.cancel(usual, o.rng.IntN(3) == 0) },
		o.race,
		o.loseMounts,
		o.loseLocation,
		func() { o.purge(usual) },
		o.purgeInAnOutage,
		func() { o.deleteRange(usual) },
		o.prune,
		func() { o.removeSchedule(usual) },
		func() { o.setSchedule(usual) },
	}
	if len(o.east.Servers) > 1 && o.rng.IntN(3) == 0 {
		actions = []func(){o.loseMounts, o.loseSystemQuorum, o.isolateNode}
	}
	if o.usesLeases && o.rng.IntN(3) == 0 {
		o.setLease([]time.Duration{0, backup.MinLease, 20 * time.Second, 45 * time.Second}[o.rng.IntN(4)])
	}
	actions[o.rng.IntN(len(actions))]()
	time.Sleep(between(o.rng, 0, 3*time.Second))
}

func (o *operators) setOutage(s *operatedSite, down bool) {
	o.Logf("%s %s: location down: %t", time.Now().Format(time.TimeOnly), s.name, down)
	s.mount.SegmentsLeft.Store(0)
	s.mount.Down.Store(down)
}

// failOver is what an operator may do while a part of east has failed.
func (o *operators) failOver() {
	time.Sleep(between(o.rng, 0, 20*time.Second))
	o.promote(o.west, []string{"", "force"}[o.rng.IntN(2)])
	o.checkOnePrimary()
}

// loseLocation leaves east running, although it looks like a lost site.
func (o *operators) loseLocation() {
	o.setOutage(o.east, true)
	o.failOver()
}

// loseMounts hides the location from the leader of the system shard, and from some other nodes.
func (o *operators) loseMounts() {
	o.must(o.east.AwaitLeaders(o.Context()))
	leader := o.east.Leader(shardmap.SystemShard).Index
	for i := range o.east.nodeMounts {
		if i == leader || o.rng.IntN(2) == 0 {
			o.Logf("east: node %d loses its mount", i)
			mount := &o.east.nodeMounts[i]
			fault := []*atomic.Bool{&mount.Down, &mount.Unmounted}[o.rng.IntN(2)]
			fault.Store(true)
			defer fault.Store(false)
		}
	}
	o.failOver()
}

func (o *operators) loseSystemQuorum() {
	o.Log("east: the system shard loses its quorum")
	holders, _ := o.east.Holders(shardmap.SystemShard)
	spared := o.rng.IntN(len(holders))
	lost := slices.Delete(holders, spared, spared+1)
	for _, server := range lost {
		server.Crash(50, o.rng)
	}
	o.failOver()
	nodetest.StartNodes(o.T, lost...)
	o.east.AwaitServed(o.T)
}

func (o *operators) isolateNode() {
	i := o.rng.IntN(len(o.east.Servers))
	o.Logf("east: node %d is isolated", i)
	alone := o.east.Servers[i : i+1]
	others := slices.Concat(o.east.Servers[:i], o.east.Servers[i+1:])
	o.east.isolated = alone[0]
	o.east.nodeMounts[i].Down.Store(true)
	nodetest.EachLink(alone, others, o.east.Network.CutBoth)
	o.failOver()
	nodetest.EachLink(alone, others, o.east.Network.HealBoth)
	o.east.nodeMounts[i].Down.Store(false)
	o.east.isolated = nil
	o.east.AwaitServed(o.T)
}

// leaveBacklog ends the recording while it is catching up.
func (o *operators) leaveBacklog() {
	o.setOutage(o.east, true)
	o.valueBytes.Store(300 << 10)
	time.Sleep(16 * time.Second)
	o.valueBytes.Store(0)
	o.setOutage(o.east, false)
	o.east.mount.SegmentsLeft.Store(1 + o.rng.Int64N(2))
	for began := time.Now(); !o.east.mount.Down.Load() && time.Since(began) < 20*time.Second; {
		time.Sleep(time.Second)
	}
	o.setOutage(o.east, true)
}

func (o *operators) restart(s *operatedSite) {
	o.Logf("%s: restart", s.name)
	for _, server := range s.Servers {
		server.Crash(50, o.rng)
	}
	nodetest.StartNodes(o.T, s.Servers...)
	o.must(s.AwaitLeaders(o.Context()))
}

func (o *operators) setSchedule(s *operatedSite) {
	schedule := &adminv1.BackupSchedule{Location: "/east", EveryUs: 60e6, KeepUs: 3600e6, Continuous: true, ChangesEveryUs: []int64{1e6, 1e6, 5e6}[o.rng.IntN(3)]}
	_, err := operate(s, adminv1.NewBackupsClient, adminv1.BackupsClient.SetBackupSchedule, &adminv1.SetBackupScheduleRequest{Schedule: schedule})
	if o.scheduled = o.scheduled || err == nil; err == nil && s == o.west {
		o.Fatal("west records into the location of east")
	}
}

func (o *operators) setLease(length time.Duration) {
	if !o.usesLeases {
		return
	}
	_, err := operate(o.east, adminv1.NewStandbyClient, adminv1.StandbyClient.SetLease, &adminv1.SetLeaseRequest{LengthUs: length.Microseconds()})
	if err == nil {
		o.leased = length != 0
	}
}

func (o *operators) removeSchedule(s *operatedSite) {
	if _, err := operate(s, adminv1.NewBackupsClient, adminv1.BackupsClient.RemoveBackupSchedule, &adminv1.RemoveBackupScheduleRequest{}); err == nil && s == o.east {
		o.scheduled = false
	}
}

func (o *operators) purge(s *operatedSite) {
	_, err := operate(s, adminv1.NewHistoryClient, adminv1.HistoryClient.PurgeHistory, &adminv1.PurgeHistoryRequest{})
	recorded := err == nil || status.Code(err) == codes.Unavailable // it may have missed only the namespaces
	o.mayHaveGap = o.mayHaveGap || recorded && s == o.east && !o.scheduled
}

func (o *operators) purgeInAnOutage() {
	o.setOutage(o.east, true)
	lasting := between(o.rng, 4*time.Second, 20*time.Second)
	together(func() { time.Sleep(3 * time.Second); o.purge(o.east) }, func() { time.Sleep(lasting); o.setOutage(o.east, false) })
}

func (o *operators) prune() {
	removed, err := backup.Expire(o.Context(), &o.location, o.east.shardMap().ClusterID(), 10*time.Second, time.Now(), true)
	o.Logf("pruned %d backups: %v", removed, err)
	o.mayHaveGap = o.mayHaveGap || removed > 0
}

func (o *operators) deleteRange(s *operatedSite) {
	for i := range 8 {
		if s.put(fmt.Sprint("old/", i)) != nil {
			break
		}
	}
	spec := &adminv1.DeleteJobSpec{Database: "0", From: []byte("old/"), To: []byte("old0"), Rate: 1}
	_, err := operate(s, adminv1.NewDeleteJobsClient, adminv1.DeleteJobsClient.StartDeleteJob, &adminv1.StartDeleteJobRequest{Id: fmt.Sprint(o.rng.Int()), Spec: spec})
	if err == nil && s == o.west && !o.promoted {
		o.Fatal("a standby runs a delete job")
	}
}

func (o *operators) demote(s *operatedSite) bool {
	if _, err := operate(s, adminv1.NewStandbyClient, adminv1.StandbyClient.Demote, &adminv1.DemoteRequest{}); err != nil {
		return false
	}
	jobs, err := operate(s, adminv1.NewDeleteJobsClient, adminv1.DeleteJobsClient.ListDeleteJobs, &adminv1.ListDeleteJobsRequest{})
	o.must(err)
	for _, job := range jobs.Jobs {
		if job.State != adminv1.DeleteJobState_DELETE_JOB_STATE_DONE {
			o.Fatalf("the demotion has left a range half deleted: %v", job)
		}
	}
	if s.serves() {
		o.Fatal("a demoted cluster serves")
	}
	return true
}

func (o *operators) cancel(s *operatedSite, force bool) bool {
	if _, err := operate(s, adminv1.NewStandbyClient, adminv1.StandbyClient.Demote, &adminv1.DemoteRequest{Cancel: true, Force: force}); err != nil {
		return false
	}
	o.overridden = o.overridden || force && o.promoted && s == o.east
	if time.Sleep(100 * time.Millisecond); !s.serves() { // the other nodes get the map meanwhile
		o.Fatal("the cluster does not serve after a cancellation")
	}
	return true
}

func (o *operators) race() {
	if o.promoted || o.onCopy || o.east.mount.Down.Load() || o.west.mount.Down.Load() || !o.demote(o.east) {
		return
	}
	kind, delay := []string{"", "lossless"}[o.rng.IntN(2)], between(o.rng, 0, 400*time.Millisecond)
	var canceled bool
	together(func() { o.promote(o.west, kind) }, func() { time.Sleep(delay); canceled = o.cancel(o.east, false) })
	if canceled && o.promoted || !canceled && !o.promoted && o.scheduled {
		o.Fatalf("canceled: %t, promoted: %t", canceled, o.promoted)
	}
}

// successor returns the cluster that has replaced east according to the location that west follows.
func (o *operators) successor() string {
	standing, err := (&backup.Arbiter{Location: o.west.mount.Location, Cluster: o.east.id}).Read(o.Context())
	o.must(err)
	return standing.Successor
}

// promote tries one kind of promotion. After a refusal, some operators state that east is stopped, which is false.
func (o *operators) promote(s *operatedSite, kind string) {
	req := &adminv1.PromoteRequest{Force: kind == "force"}
	err := o.tryPromotion(s, req, kind == "lossless")
	if err == nil || o.promoted || !strings.Contains(err.Error(), "--primary-is-stopped") {
		return
	}
	claimed := o.successor() != ""
	if claimed && kind != "force" {
		o.Fatalf("a refused promotion has replaced the primary: %v", err)
	}
	if claimed || o.rng.IntN(4) == 0 {
		req.PrimaryIsStopped = true
		_ = o.tryPromotion(s, req, false) // it checks the result
	}
}

func (o *operators) tryPromotion(s *operatedSite, req *adminv1.PromoteRequest, lossless bool) (err error) {
	running := !o.onCopy && o.east.seesLocation() && len(o.east.offered()) > 0
	var status *adminv1.StandbyStatus
	if lossless {
		status, err = operate(s, adminv1.NewStandbyClient, adminv1.StandbyClient.PromoteLossless, &adminv1.PromoteLosslessRequest{})
	} else {
		status, err = operate(s, adminv1.NewStandbyClient, adminv1.StandbyClient.Promote, req)
	}
	switch result := health.StandbyOf(status); {
	case err != nil:
		if !o.promoted && (o.westServes.Load() || o.west.serves()) {
			o.Fatal("the standby serves after a failed promotion")
		}
	case s == o.east:
		o.Fatal("a primary was promoted")
	case o.onCopy && (result.Final || len(result.Caveats) == 0):
		o.Fatalf("a promotion that the primary cannot see reports: %v %v", result, result.Caveats)
	case lossless && !result.Final:
		o.Fatalf("a lossless promotion reports: %v", result)
	case !o.promoted:
		o.promoted = true
		o.overridden = req.PrimaryIsStopped
		o.Logf("promoted: overridden %t, final %t, lease %t", o.overridden, result.Final, o.leased)
		o.checkExclusive()
		if running && !req.Force {
			o.Error("a running primary that reaches the location was replaced without force")
		}
		if !result.Final && !req.Force && len(result.Caveats) == 0 {
			o.Error("a promotion that may have lost writes gives no warning")
		}
		o.checkData(result)
	}
	return err
}

// checkExclusive allows east to serve beside west only after an override.
func (o *operators) checkExclusive() {
	if o.overridden {
		return
	}
	// Without a lease, an isolated node offers itself in vain.
	if offered := o.east.offered(); o.leased && len(offered) > 0 {
		o.Fatalf("east offers the nodes %v in spite of the lease", offered)
	}
	if o.east.serves() || o.overlaps.Load() > 0 {
		o.Fatalf("both sites serve without an override, and east has acknowledged %d late writes", o.overlaps.Load())
	}
}

// checkWestKeys fails if the new primary has lost a write of its own.
func (o *operators) checkWestKeys() {
	var keys []string
	for key := range o.westKeys.Range {
		keys = append(keys, key.(string))
	}
	if len(keys) == 0 {
		o.Fatal("the client of west has never been served")
	}
	o.must(o.west.use(o.Context(), func(kv *client.Client) (errs error) {
		results, _ := kv.GetMany(o.Context(), keys, client.Piecewise()) // each result has its error
		for _, result := range results {
			errs = errors.Join(errs, result.Err)
		}
		return errs
	}))
}

func (o *operators) checkData(result *health.Standby) {
	has := make(map[string]bool)
	o.must(o.west.use(o.Context(), func(kv *client.Client) (errs error) {
		for item, err := range kv.Scan(o.Context(), client.All(), client.KeysOnly()) {
			has[item.Key], errs = true, errors.Join(errs, err)
		}
		return errs
	}))
	firstLost, lastKept := backup.Latest, time.Time{}
	for key, at := range o.acknowledged.Range {
		if at := at.(time.Time); has[key.(string)] && at.After(lastKept) {
			lastKept = at
		} else if !has[key.(string)] && at.Before(firstLost) {
			firstLost = at
		}
	}
	if result.Final && firstLost.Before(backup.Latest) || !firstLost.After(result.CompleteUntil) {
		o.Errorf("a write of %v is lost, but: %v", firstLost, result)
	}
	if apart := lastKept.Sub(firstLost); apart > time.Second {
		o.Errorf("the shards are %v apart", apart)
	}
}

// checkOnePrimary allows a second one only while the news of the promotion cannot pass through the location.
func (o *operators) checkOnePrimary() {
	if !o.promoted {
		return
	}
	time.Sleep(5 * time.Second)
	sites.AwaitRole(o, o.west.Cluster, "the promotion", func(s *health.Standby) bool { return s.State == "promoted" })
	o.checkExclusive()
	_, unannounced := o.location.Get(o.Context(), backup.NoticeName(o.east.id))
	excused := o.onCopy || !o.east.seesLocation() || unannounced != nil && o.west.mount.Down.Load()
	for _, i := range o.east.offered() {
		if !excused && o.east.Servers[i] != o.east.isolated {
			o.Fatalf("node %d of east offers itself beside the new primary", i)
		}
	}
	if !excused && o.east.serves() {
		o.Fatal("both sites serve")
	}
	if !o.west.serves() {
		o.Fatal("the new primary does not serve")
	}
}

func (o *operators) awaitStandby() {
	began := time.Now()
	sites.AwaitRole(o, o.west.Cluster, "the standby to catch up", func(s *health.Standby) bool {
		if s.State == "stopped" && o.mayHaveGap && time.Since(began) > 20*time.Second {
			_, err := operate(o.west, adminv1.NewStandbyClient, adminv1.StandbyClient.Reload, &adminv1.FollowRequest{})
			o.mayHaveGap = err != nil
		}
		return s.State == "following" && s.CompleteUntil.After(began)
	})
}

// finish ends the outages, switches sites unless that has happened, and examines what is left of east.
func (o *operators) finish() {
	o.setOutage(o.east, false)
	o.setOutage(o.west, false)
	if !o.promoted {
		if !o.cancel(o.east, !o.scheduled) {
			o.Fatal("east cannot serve again")
		}
		o.setSchedule(o.east)
		o.awaitStandby()
		o.insist("demote", func() bool { return o.demote(o.east) })
		o.promote(o.west, "lossless")
		if o.onCopy && !o.promoted {
			o.must(o.tryPromotion(o.west, &adminv1.PromoteRequest{PrimaryIsStopped: true}, false))
		}
		if !o.promoted {
			o.Fatal("the planned switch has failed")
		}
	}
	o.checkOnePrimary()
	o.checkWestKeys()
	if o.onCopy {
		return // east never learns of the promotion
	}
	afterward := time.Now()
	time.Sleep(20 * time.Second)
	newest, err := backup.Find(o.Context(), &o.location, "")
	o.must(err)
	if _, err := backup.FindPast(o.Context(), &o.location, newest, afterward); err == nil {
		o.Error("the location of east restores a time after the promotion")
	}
	if _, err := operate(o.east, adminv1.NewAdminClient, adminv1.AdminClient.CreateCut, &adminv1.CreateCutRequest{}); err == nil {
		o.Error("the replaced cluster is backed up")
	}
}
