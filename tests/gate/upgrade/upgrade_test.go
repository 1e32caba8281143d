package upgrade

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/local"
	"github.com/ringfort/ringfort/internal/feature"
	"github.com/ringfort/ringfort/shardmap"
	"github.com/ringfort/ringfort/tests/harness"
	"github.com/ringfort/ringfort/tests/manual"
	"github.com/ringfort/ringfort/tests/model"
)

const (
	// firstPort keeps the nodes away from those of other tests and of users.
	firstPort = 27401
	// stepTimeout bounds one step on a busy machine.
	stepTimeout = 2 * time.Minute
	workers     = 2
	filled      = 100 // keys that are written before the upgrade
)

// upgrade is one upgrade of a cluster.
type upgrade struct {
	*harness.Cluster
	t     *testing.T
	older string // the kvnode of the release
	kills bool   // nodes are killed, and not stopped
}

func TestTheLastReleaseIsUpgradedNodeByNode(t *testing.T) {
	release := harness.LastRelease()
	older := release.Build(t, "./cmd/kvctl")
	if *rounds == 0 {
		start(t, older, false).run(release.Level, rand.New(rand.NewPCG(*seedWanted, 0)))
	}
	for i := range *rounds {
		t.Run(fmt.Sprint(i+1), func(t *testing.T) {
			start(t, older, true).run(release.Level, rand.New(rand.NewPCG(*seedWanted, uint64(i+1)<<32)))
		})
	}
}

// run upgrades the cluster from a level to the newest one. If the release has that level too, there is
// nothing to finish, and the way back stays open.
func (u *upgrade) run(level int, r *rand.Rand) {
	t, today := u.t, harness.Program(u.t, "kvnode")
	sameLevel := level == shardmap.NewestLevel
	u.fill()
	finishLoad := u.load(r)
	names := []string{"n1", "n2", "n3"}
	r.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
	u.replace(names[0], today)
	u.replace(names[1], today)
	if sameLevel {
		u.Kvctl("cluster", "upgrade").Wants(t, fmt.Sprintf("cluster version is %d, the highest", level))
	} else {
		mixed := u.Kvctl("cluster", "upgrade")
		mixed.Wants(t, fmt.Sprintf("%s .* %d .* runs an older build", names[2], level),
			fmt.Sprintf("cluster version is %d. Disabled until cluster version %d: .*%s", level, shardmap.NewestLevel, regexp.QuoteMeta(feature.AddedAt(level + 1)[0].Name)))
		harness.Check(t, manual.Check("upgrade-mixed", strings.ReplaceAll(mixed.Stdout, "-dev", "")))
	}
	for _, leader := range names[1:] { // of today's build, then of the release
		harness.Eventually(t, leader+" leads the system shard", stepTimeout, func() bool {
			return u.Kvctl("cluster", "move-leader", "1", "--to", leader).Code == 0
		})
		if sameLevel {
			u.Must(0, "cluster", "upgrade", "finish").Wants(t, "already finished")
		} else if r := u.Kvctl("cluster", "upgrade", "finish"); r.Code != 4 || !strings.Contains(r.Stderr, names[2]) {
			t.Fatalf("finished while %s runs the release: %v", names[2], r)
		}
		harness.Eventually(t, leader+" leads a data shard", stepTimeout, func() bool {
			return u.Kvctl("cluster", "move-leader", "2", "--to", leader).Code == 0
		})
		u.countThroughRedis(leader, names)
	}
	u.Must(0, "shard", "split", "3", "--timeout", "1m")
	u.Must(0, "shard", "merge", "3", "--timeout", "1m")
	u.agree("nodes of both builds split and merged a shard")
	u.replace(names[0], u.older) // the way back is open
	u.replace(names[0], today)
	u.replace(names[2], today)
	ready := u.Must(0, "cluster", "upgrade")
	finished := u.Must(0, "cluster", "upgrade", "finish")
	if !sameLevel {
		harness.Check(t, manual.Check("upgrade-ready", ready.Stdout))
		harness.Check(t, manual.Check("upgrade-finished", finished.Stdout))
	}
	u.Kvctl("cluster", "upgrade").Wants(t, fmt.Sprintf("cluster version is %d, the highest", shardmap.NewestLevel))
	u.agree("the upgrade is finished")

	u.Apply(local.Config{Nodes: 4})
	harness.Eventually(t, "replicas are moved to n4", stepTimeout, func() bool {
		return regexp.MustCompile(`(?m)^n4\t.*\tserving\t[1-9]`).MatchString(u.Kvctl("cluster", "nodes", "-o", "raw").Stdout)
	})
	u.agree("replicas were moved")
	u.Must(0, "shard", "split", "2")
	u.agree("a shard was split")
	finishLoad()
	u.wantFilled()
	u.wantFilledInOrder()
	u.olderKvctlCopiesEverything()
	if sameLevel {
		u.acceptsOlder(names[1])
	} else {
		u.refusesOlder(names[1])
		u.olderMayNotJoin()
	}
}

func start(t *testing.T, older string, kills bool) *upgrade {
	flags := []string{"--log-bytes-per-shard", "64KiB", "--flush-interval", "1s"} // so that snapshots are needed
	c := harness.New(t, t.TempDir(), local.Config{Nodes: 3, Shards: 3, Binary: older, FirstPort: firstPort, NodeFlags: flags})
	return &upgrade{Cluster: c, t: t, older: older, kills: kills}
}

// replace has a node go on with another build, which gets a snapshot from the others, and
// wants all replicas to be equal then.
func (u *upgrade) replace(name, binary string) {
	u.t.Helper()
	ctx, cancel := context.WithTimeout(u.t.Context(), stepTimeout)
	defer cancel()
	var err error
	if u.kills {
		err = u.Kill(ctx, name)
	} else {
		_, err = u.Stop(ctx, name)
	}
	if err != nil {
		u.t.Fatal(err)
	}
	end := u.logs(name)
	for had := end; had.last >= end.first; end = u.logs(name) {
		u.fill()
	}
	if err := u.RollingRestart(ctx, local.Config{Binary: binary, FirstPort: firstPort}, name); err != nil {
		u.t.Fatal(err)
	}
	u.agree(fmt.Sprintf("%s runs %s", name, binary))
}

// span is where the logs of a shard begin and end.
type span struct{ first, last uint64 }

// logs is the span that all replicas of shard 2 have but that of one node.
func (u *upgrade) logs(without string) span {
	u.t.Helper()
	all := span{last: math.MaxUint64}
	for _, shard := range u.DataShards() {
		for _, replica := range shard.Replicas {
			if shard.ID == 2 && replica.Node != without {
				all = span{max(all.first, replica.First), min(all.last, replica.Last)}
			}
		}
	}
	return all
}

func (u *upgrade) agree(after string) {
	u.t.Helper()
	if r := u.Kvctl("cluster", "verify", "--timeout", "1m"); r.Code != 0 || strings.Contains(r.Stdout, "key index") {
		u.t.Fatalf("after %s: %v", after, r)
	}
	u.t.Logf("%s, and replicas are equal", after)
}

func fillKey(i int) string { return fmt.Sprintf("filled/%d", i) }

func fillValue(i int) string { return strings.Repeat(fmt.Sprint(i, " "), 4000) }

func (u *upgrade) fill() {
	u.t.Helper()
	c := u.Client()
	defer c.Close()
	for i := range filled {
		if _, err := c.Put(u.t.Context(), fillKey(i), []byte(fillValue(i))); err != nil {
			u.t.Fatal(err)
		}
	}
}

func (u *upgrade) wantFilled() {
	u.t.Helper()
	c := u.Client()
	for i := range filled {
		if got, err := c.Get(u.t.Context(), fillKey(i)); err != nil || string(got.Value) != fillValue(i) {
			u.t.Errorf("%s has %d bytes, %v", fillKey(i), len(got.Value), err)
		}
	}
}

func (u *upgrade) wantFilledInOrder() {
	u.t.Helper()
	c := u.Client()
	var got, want []string
	for i := range filled {
		want = append(want, fillKey(i))
	}
	for item, err := range c.Scan(u.t.Context(), client.Prefix("filled/"), client.KeysOnly()) {
		if err != nil {
			u.t.Fatal(err)
		}
		got = append(got, item.Key)
	}
	if slices.Sort(want); !slices.Equal(got, want) {
		u.t.Errorf("a scan returns %q, want %q", got, want)
	}
}

// load writes, reads and watches, and knows each answer beforehand, until finish is called.
func (u *upgrade) load(r *rand.Rand) (finish func()) {
	began, stop := time.Now(), make(chan struct{})
	var running sync.WaitGroup
	c := u.Client()
	running.Go(func() {
		if err := workOnQueue(u.t.Context(), c, stop); err != nil {
			u.t.Error(err)
		}
	})
	etcd := u.etcdClient()
	running.Go(func() {
		defer etcd.Close()
		if err := countInNamespace(u.t.Context(), etcd, stop); err != nil {
			u.t.Error(err)
		}
	})
	var all []*model.Worker
	for i := range workers {
		w := model.New(model.Options{
			Name: fmt.Sprint("w", i), Client: u.Client(), Rand: rand.New(rand.NewPCG(r.Uint64(), 0)),
			Now: func() time.Duration { return time.Since(began) }, Honest: true,
		})
		all = append(all, w)
		running.Go(func() {
			if err := w.Run(stop); err != nil {
				u.t.Error(err)
			}
		})
	}
	return func() {
		u.t.Helper()
		close(stop)
		running.Wait()
		var sum model.Report
		for _, w := range all {
			report, err := w.Finish(u.t.Context())
			if err != nil {
				u.t.Error(err)
			}
			sum.Add(report)
		}
		if sum.Ops == 0 || sum.Events == 0 {
			u.t.Errorf("the load was idle: %+v", sum)
		}
		u.t.Logf("load: %+v", sum)
	}
}

// acceptsOlder wants the release to open what today's build has left on a node, and to join as a new one.
func (u *upgrade) acceptsOlder(name string) {
	u.t.Helper()
	if _, err := u.Stop(u.t.Context(), name); err != nil {
		u.t.Fatal(err)
	}
	u.Apply(local.Config{Nodes: 5, Binary: u.older})
	u.agree(name + " and the new node n5 run the release")
	u.wantFilled()
}

// olderMayNotJoin has a new node run the release, and wants it to be told why it stays out.
func (u *upgrade) olderMayNotJoin() {
	u.t.Helper()
	dir := u.t.TempDir()
	log, err := os.Create(filepath.Join(dir, "log"))
	if err != nil {
		u.t.Fatal(err)
	}
	defer log.Close()
	cmd := exec.CommandContext(u.t.Context(), u.older, "--name", "old", "--data-dir", filepath.Join(dir, "data"), "--join", u.Node("n1").Address,
		"--listen", "127.0.0.1:0", "--gossip-listen", "127.0.0.1:0")
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		u.t.Fatal(err)
	}
	harness.Eventually(u.t, "the older node is refused", stepTimeout, func() bool {
		said, err := os.ReadFile(log.Name())
		return err == nil && strings.Contains(string(said), fmt.Sprintf("node old runs an older release that does not support cluster version %d", shardmap.NewestLevel))
	})
	_ = cmd.Process.Kill()
	_ = cmd.Wait() // it was killed
}

// refusesOlder wants the release not to open what a finished upgrade has left.
func (u *upgrade) refusesOlder(name string) {
	u.t.Helper()
	if _, err := u.Stop(u.t.Context(), name); err != nil {
		u.t.Fatal(err)
	}
	r := harness.Start(exec.CommandContext(u.t.Context(), u.older, "--name", name, "--data-dir", u.DataDir(name),
		"--listen", "127.0.0.1:0", "--gossip-listen", "127.0.0.1:0"), nil).Wait()
	if r.Code != 5 || !strings.Contains(r.Stderr, "has format 12, but this version supports 3 to 11: run the version that wrote it") {
		u.t.Errorf("the release on a finished upgrade's data: %v", r)
	}
	u.Apply(local.Config{})
}
