package sim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"filippo.io/age"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/node/backup/backupjob"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

// Four nodes write their parts of scheduled and requested backups, while a client alternates between puts and
// transfers across shards. Each disturbance begins during an upload. Every backup must restore exactly the
// state after one of the client's steps, and that step must fit the backup's time.
func TestBS11_PartsOfBackupsUnderFaults(t *testing.T) {
	eachSeed(t, func(t *testing.T, seed uint64) {
		p := &backupParts{scenario: &scenario{t: t, plan: Plan{Seed: seed}}, rng: rand.New(rand.NewPCG(seed, 0xb511))}
		if seed%2 == 1 {
			//lint:ignore SA1019 Users have X25519 keys, which must keep working.
			key, err := age.GenerateX25519Identity()
			p.must(err)
			p.keys, p.toKey = backup.Keys{key}, key.Recipient().String()
		}
		for i := range p.mounts {
			p.mounts[i] = &partsMount{of: p, delay: between(p.rng, 200*time.Millisecond, time.Second)}
		}
		environment := func(node int) backupjob.Environment {
			return backupjob.Environment{ToKey: p.toKey, Open: func(string) (locations.Storage, error) { return p.mounts[node], nil }}
		}
		p.cluster = nodetest.Start(t, nodetest.Options{Nodes: len(p.mounts), Shards: 4, Seed: seed, Latency: time.Millisecond, Backups: environment})
		p.run()
	})
}

// backupParts is one scenario.
type backupParts struct {
	*scenario
	rng    *rand.Rand
	keys   backup.Keys
	toKey  string
	bucket nodetest.Bucket
	mounts [4]*partsMount
	ledger stepLedger
	// uploading counts the packs on their way, and requested the backups that were made on request.
	uploading, requested atomic.Int32
}

func (p *backupParts) must(err error) {
	if p.t.Helper(); err != nil {
		p.t.Fatal(err)
	}
}

// partsMount is the location as one node sees it.
type partsMount struct {
	of       *backupParts
	delay    time.Duration // of each pack
	lost     atomic.Bool
	flickers atomic.Bool     // the mount is gone only while the next pack is written
	local    nodetest.Bucket // what is under the mount point
	packs    atomic.Int32
}

func (m *partsMount) current() locations.Storage {
	if m.lost.Load() {
		return &m.local
	}
	return &m.of.bucket
}

func (m *partsMount) Put(ctx context.Context, name string, data []byte) error {
	if strings.HasPrefix(name, "packs/") && len(data) > 0 {
		m.packs.Add(1)
		m.of.uploading.Add(1)
		defer m.of.uploading.Add(-1)
		if err := clock.Sleep(ctx, m.delay); err != nil {
			return err
		}
		if m.flickers.Swap(false) {
			return m.local.Put(ctx, name, data)
		}
	}
	return m.current().Put(ctx, name, data)
}

func (m *partsMount) Get(ctx context.Context, name string) ([]byte, error) {
	return m.current().Get(ctx, name)
}

func (m *partsMount) List(ctx context.Context, prefix string) ([]locations.Object, error) {
	return m.current().List(ctx, prefix)
}

func (m *partsMount) Delete(ctx context.Context, name string) error {
	return m.current().Delete(ctx, name)
}

func (p *backupParts) run() {
	kv, err := p.open(0)
	p.must(err)
	defer kv.Close()
	ctx, cancel := context.WithCancel(p.t.Context())
	var background sync.WaitGroup
	stop := func() { cancel(); background.Wait() }
	defer stop()
	p.must(p.cluster.ScheduleBackups(ctx, &adminv1.BackupSchedule{Location: "/backups", EveryUs: 4e6}))
	background.Go(func() { p.ledger.work(ctx, kv) })
	requests := rand.New(rand.NewPCG(p.plan.Seed, 1))
	background.Go(func() { p.keepRequesting(ctx, requests) })

	disturbances := []func(*nodetest.Server){p.kill, p.kill, p.isolate, p.split, p.merge, p.transfer, p.reshard, p.unmount, p.flicker}
	for _, i := range p.rng.Perm(len(disturbances)) {
		p.await("an upload", 50*time.Millisecond, func() bool { return p.uploading.Load() > 0 })
		time.Sleep(between(p.rng, 0, 150*time.Millisecond))
		victim := p.cluster.Servers[p.rng.IntN(len(p.mounts))]
		p.t.Logf("%s: disturbance %d, with %s", time.Now().Format(time.TimeOnly), i, victim.Name)
		disturbances[i](victim)
	}
	p.awaitBackup()
	stop()
	p.must(p.cluster.ScheduleBackups(p.t.Context(), nil))
	p.checkBackups()
}

// keepRequesting ignores failures, which the disturbances cause.
func (p *backupParts) keepRequesting(ctx context.Context, rng *rand.Rand) {
	for clock.Sleep(ctx, between(rng, time.Second, 15*time.Second)) == nil {
		conn := p.cluster.Conn(rng.IntN(len(p.mounts)))
		if _, _, err := nodetest.RequestBackup(ctx, conn, &adminv1.CreateBackupRequest{Location: "/backups", WaitUs: 5e6}); err == nil {
			p.requested.Add(1)
		}
		_ = conn.Close() // it fails only when closed already
	}
}

func (p *backupParts) await(what string, every time.Duration, holds func() bool) {
	p.t.Helper()
	for began := time.Now(); !holds(); time.Sleep(every) {
		if time.Since(began) > 10*time.Minute {
			status, _ := p.cluster.Backups()
			p.t.Fatalf("still waiting for %s: %v", what, status)
		}
	}
}

// awaitBackup waits for a backup from after the call.
func (p *backupParts) awaitBackup() {
	p.t.Helper()
	now := time.Now().UTC().Format("20060102T150405.000Z")
	p.await("a backup", time.Second, func() bool {
		ids, _ := backup.IDs(p.t.Context(), &p.bucket)
		return len(ids) > 0 && ids[len(ids)-1] > now
	})
}

func (p *backupParts) kill(victim *nodetest.Server) {
	victim.Crash(p.rng.IntN(101), p.rng)
	time.Sleep(between(p.rng, 0, 5*time.Second))
	p.must(victim.Start())
}

func (p *backupParts) isolate(victim *nodetest.Server) {
	nodetest.EachLink([]*nodetest.Server{victim}, p.othersThan(victim), p.cluster.Network.CutBoth)
	time.Sleep(between(p.rng, time.Second, 20*time.Second))
	nodetest.EachLink([]*nodetest.Server{victim}, p.othersThan(victim), p.cluster.Network.HealBoth)
}

func (p *backupParts) othersThan(victim *nodetest.Server) (others []*nodetest.Server) {
	for _, s := range p.cluster.Servers {
		if s != victim {
			others = append(others, s)
		}
	}
	return others
}

// anyShard returns a data shard, and with notLast one that has a right neighbor.
func (p *backupParts) anyShard(of *nodetest.Server, notLast bool) shardmap.Record {
	for {
		records := of.Node().Map().Records()
		rec := records[p.rng.IntN(len(records))]
		if rec.Shard != shardmap.SystemShard && (!notLast || rec.Arc.To < shardmap.Slots) {
			return rec
		}
	}
}

// change repeats a request to the controller until it is carried out.
func (p *backupParts) change(what string, call func(context.Context, adminv1.AdminClient) error) {
	p.await(what, time.Second, func() bool {
		ctx, cancel := context.WithTimeout(p.t.Context(), time.Minute)
		defer cancel()
		return p.cluster.AskController(ctx, func(admin adminv1.AdminClient) error { return call(ctx, admin) }) == nil
	})
}

func (p *backupParts) split(through *nodetest.Server) {
	p.change("a split", func(ctx context.Context, admin adminv1.AdminClient) error {
		_, err := admin.SplitShard(ctx, &adminv1.SplitShardRequest{Shard: uint64(p.anyShard(through, false).Shard)})
		return err
	})
}

func (p *backupParts) merge(through *nodetest.Server) {
	p.change("a merge", func(ctx context.Context, admin adminv1.AdminClient) error {
		_, err := admin.MergeShard(ctx, &adminv1.MergeShardRequest{Shard: uint64(p.anyShard(through, true).Shard)})
		return err
	})
}

// transfer makes a node lead all shards that it has.
func (p *backupParts) transfer(to *nodetest.Server) {
	for _, g := range to.Node().Store().Groups() {
		shard := g.Record().Shard
		if leader := p.cluster.Leader(shard); leader != nil && leader != to {
			if led, runs := leader.Node().Store().Group(shard); runs {
				_ = led.TransferLeadership(p.t.Context(), to.Node().Self().ID) // a failed attempt disturbs too
			}
		}
	}
}

func (p *backupParts) reshard(*nodetest.Server) {
	request := &adminv1.ReshardRequest{Shards: uint32(3 + 2*p.rng.IntN(2))}
	p.await("the start of a reshard", time.Second, func() bool {
		_, err := p.cluster.Reshard(p.t.Context(), request)
		return err == nil
	})
	p.await("the end of the reshard", time.Second, func() bool {
		return p.cluster.LatestReshard(p.t.Context()).GetTarget().GetState() == adminv1.ReshardState_RESHARD_STATE_DONE
	})
}

func (p *backupParts) unmount(victim *nodetest.Server) {
	p.mounts[victim.Index].lost.Store(true)
	defer p.mounts[victim.Index].lost.Store(false)
	p.awaitBackup()
}

// flicker loses a pack between two looks at the marker.
func (p *backupParts) flicker(victim *nodetest.Server) { p.mounts[victim.Index].flickers.Store(true) }

func (p *backupParts) checkBackups() {
	ctx := p.t.Context()
	catalog, err := backup.OpenCatalog(ctx, &p.bucket)
	p.must(err)
	var last *backup.Manifest
	for _, e := range catalog.Entries() {
		p.must(e.Problem)
		last, err = backup.Load(ctx, &p.bucket, e.ID)
		p.must(err)
		got := &restoredValues{values: make(map[string]string)}
		_, err = restores.Restore(ctx, &backup.Past{Manifest: last}, &p.bucket, p.keys, got, restores.RestoreOptions{})
		p.must(err)
		if err := p.ledger.check(got.values, last.Time); err != nil || last.ToKey != p.toKey {
			p.t.Errorf("backup %s, encrypted for %q: %v", e.ID, last.ToKey, err)
		}
	}
	writers := 0
	for _, m := range p.mounts {
		writers += min(1, int(m.packs.Load()))
	}
	p.t.Logf("restored %d backups, %d of them requested, of %d steps and by %d writers", len(catalog.Entries()), p.requested.Load(), len(p.ledger.acknowledged), writers)
	if writers < 3 || len(catalog.Entries()) < 3 {
		p.t.Fatal("too few writers or backups to prove anything")
	}
	p.checkLostPart(last)
}

// checkLostPart deletes one pack of a backup, which must then be listed as damaged.
func (p *backupParts) checkLostPart(m *backup.Manifest) {
	var packs []backup.Pack
	for _, r := range m.Ranges {
		packs = append(packs, r.Packs...)
	}
	p.must(p.bucket.Delete(p.t.Context(), "packs/"+packs[p.rng.IntN(len(packs))].SHA256))
	catalog, err := backup.OpenCatalog(p.t.Context(), &p.bucket)
	p.must(err)
	for _, e := range catalog.Entries() {
		if e.ID == m.ID && e.Problem == nil {
			p.t.Errorf("%s lacks a pack, but is listed as restorable", m.ID)
		}
	}
}

// stepLedger is a client whose steps follow from their numbers, so that every state of the cluster is known.
// An even step puts a new key. An odd one moves money between two accounts, and records its number.
type stepLedger struct{ acknowledged []time.Time }

const (
	stepAccounts = 7
	lastTransfer = "last-transfer"
)

// applyStep changes a state, and returns the keys that the step writes.
func applyStep(state map[string]string, n int) (keys []string) {
	if n%2 == 0 {
		key := fmt.Sprint("log/", n)
		state[key] = strconv.Itoa(n)
		return []string{key}
	}
	for account, amount := range map[int]int{n % stepAccounts: -n, (n + 1 + n%5) % stepAccounts: n} {
		key := fmt.Sprint("account/", account)
		balance, _ := strconv.Atoi(state[key]) // a new account is empty
		state[key] = strconv.Itoa(balance + amount)
		keys = append(keys, key)
	}
	state[lastTransfer] = strconv.Itoa(n)
	return append(keys, lastTransfer)
}

// work repeats each step until it is acknowledged. An attempt that arrives late changes nothing.
func (l *stepLedger) work(ctx context.Context, kv *client.Client) {
	state := make(map[string]string)
	for n := 0; clock.Sleep(ctx, 250*time.Millisecond) == nil; n++ {
		keys := applyStep(state, n)
		for writeStep(ctx, kv, n, keys, state) != nil {
			if clock.Sleep(ctx, 100*time.Millisecond) != nil {
				return
			}
		}
		l.acknowledged = append(l.acknowledged, time.Now())
	}
}

func writeStep(ctx context.Context, kv *client.Client, n int, keys []string, state map[string]string) error {
	if len(keys) == 1 {
		_, err := kv.Put(ctx, keys[0], []byte(state[keys[0]]))
		return err
	}
	return kv.Update(ctx, func(tx *client.Tx) error {
		item, err := tx.Get(lastTransfer)
		if err != nil && !errors.Is(err, client.ErrNotFound) {
			return err
		}
		if last, _ := strconv.Atoi(string(item.Value)); last < n {
			for _, key := range keys {
				tx.Put(key, []byte(state[key]))
			}
		}
		return nil
	})
}

// check accepts the state after the steps that were acknowledged before a moment, or after one more.
func (l *stepLedger) check(got map[string]string, moment time.Time) error {
	state, n := make(map[string]string), 0
	for ; n < len(l.acknowledged) && l.acknowledged[n].Before(moment); n++ {
		applyStep(state, n)
	}
	if maps.Equal(got, state) {
		return nil
	}
	if applyStep(state, n); maps.Equal(got, state) {
		return nil
	}
	return fmt.Errorf("its %d keys, with transfer %s, are the state neither before nor after step %d", len(got), got[lastTransfer], n)
}

// restoredValues implements backup.Target.
type restoredValues struct {
	mu     sync.Mutex
	values map[string]string
}

func (r *restoredValues) Put(_ context.Context, key string, value []byte, _ restores.Expiry) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.values[key] = string(value)
	return nil
}

func (*restoredValues) Delete(context.Context, string) error { return nil }
