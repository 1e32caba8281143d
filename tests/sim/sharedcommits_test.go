package sim

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/tests/respclient"
	"github.com/ringfort/ringfort/tests/workload"
)

// addNumberedJob writes a counter, a list and an undeclared hash. The first two are in different shards.
var addNumberedJob = []string{"EVAL", `local id = redis.call('INCR', KEYS[1])
redis.call('HSET', 'job:' .. id, 'id', id)
redis.call('RPUSH', KEYS[2], id)
return id`, "2", jobCounter, jobList}

const jobCounter, jobList = "{bar}id", "{foo}wait"

// Scripts that add numbered jobs share commits across shards during a fault, splits and merges. A watch must
// see each as a transaction of its own, and a restore to the middle of a commit must divide none (GC5, TX12).
func TestSharedCommitsAreRestored(t *testing.T) {
	eachSeed(t, func(t *testing.T, seed uint64) {
		s := &sharedCommits{}
		s.scenario = &scenario{t: t, plan: Plan{Seed: seed, SplitPause: 4 * time.Second}, logger: slog.New(slog.DiscardHandler)}
		s.rng = rand.New(rand.NewPCG(seed, 0))
		s.cluster = nodetest.Start(t, nodetest.Options{
			Seed: seed, Shards: 3, Latency: time.Millisecond, Backups: s.environment,
			Configure: func(_ int, c *config.Config) { openPorts(c) },
		})
		var err error
		s.kv, err = s.open(0)
		s.must(err)
		defer s.kv.Close()
		s.run()
		jobs := s.countWholeJobs("the cluster")
		if highest := int(s.highest.Load()); jobs < highest || jobs > int(s.sent.Load()) {
			t.Errorf("there are %d jobs, but %d were sent and job %d was acknowledged", jobs, s.sent.Load(), highest)
		}
		s.restoreWithinCommits(s.watchedJobs(jobs))
	})
}

type sharedCommits struct {
	queueBackups
	sent, highest atomic.Int64
	watched       []client.Changes
	resynced      bool // the watch has missed changes
}

func (s *sharedCommits) run() {
	var watcher, producers sync.WaitGroup
	defer watcher.Wait()
	defer producers.Wait()
	ctx, cancel := context.WithCancel(s.t.Context())
	defer cancel()
	watcher.Go(func() { s.watch(ctx) })
	s.must(s.cluster.ScheduleBackups(ctx, &adminv1.BackupSchedule{Location: "/backups", EveryUs: 10e6, Continuous: true}))
	s.awaitProgress()

	producing, stop := context.WithCancel(ctx)
	defer stop()
	for i, node := range []int{0, 0, 0, 1} {
		producers.Go(func() { s.produce(producing, node, rand.New(rand.NewPCG(s.plan.Seed, uint64(10+i)))) })
	}
	s.whileResharding(func() {
		s.strike(s.rng.IntN(5), s.awaitProgress())
		s.awaitProgress()
	})
	stop()
	producers.Wait()
	s.awaitProgress()
	s.must(s.cluster.ScheduleBackups(ctx, nil))
}

func (s *sharedCommits) connect(node int) *respclient.Client {
	return respclient.New(s.cluster.Dial, s.portNetwork().Addresses(workload.Redis)[node])
}

// produce sends a pipeline at every full second, so that the producers meet.
func (s *sharedCommits) produce(ctx context.Context, node int, rng *rand.Rand) {
	redis := s.connect(node)
	defer redis.Close()
	for ctx.Err() == nil {
		time.Sleep(time.Until(time.Now().Truncate(time.Second).Add(time.Second)))
		depth := 1 + rng.IntN(5)
		s.sent.Add(int64(depth))
		call, cancel := context.WithTimeout(s.t.Context(), time.Minute)
		replies, _ := redis.Pipeline(call, slices.Repeat([][]string{addNumberedJob}, depth)...) // faults cause errors
		cancel()
		for _, reply := range replies {
			s.highest.Store(max(s.highest.Load(), reply.Int))
		}
	}
}

func (s *sharedCommits) watch(ctx context.Context) {
	for ch, err := range s.kv.Watch(ctx, client.All(), client.FromNow(), client.AnyType(), client.WithResync()) {
		if err != nil && ctx.Err() == nil {
			s.t.Errorf("the watch has ended: %v", err)
		}
		s.resynced = s.resynced || ch.Kind == client.Reset
		if len(ch.Events) > 0 {
			s.watched = append(s.watched, ch)
		}
	}
}

// watchedJob is what the watch has seen under one transaction ID.
type watchedJob struct {
	id             string
	keys           []string
	slots          int
	counted, whole uint64 // the versions of the counter and of the latest part
}

// watchedJobs checks the transactions that the watch has seen, and returns the whole ones by their job's ID.
func (s *sharedCommits) watchedJobs(jobs int) map[int]watchedJob {
	byTxn := make(map[[16]byte]watchedJob)
	for _, ch := range s.watched {
		j := byTxn[ch.TxnID]
		j.slots, j.whole = ch.TxnSlots, max(j.whole, ch.Version)
		for _, e := range ch.Events {
			j.keys = append(j.keys, e.Key)
			if e.Key == jobCounter {
				j.id, j.counted = string(e.Value), ch.Version
			}
		}
		byTxn[ch.TxnID] = j
	}
	byID := make(map[int]watchedJob)
	for txn, j := range byTxn {
		want := []string{"job:" + j.id, jobCounter, jobList}
		if s.resynced && len(j.keys) < len(want) {
			continue
		}
		slots := len(want)
		if own := slotOf(want[0]); own == slotOf(jobCounter) || own == slotOf(jobList) {
			slots--
		}
		if !slices.Equal(slices.Sorted(slices.Values(j.keys)), want) || j.slots != slots {
			s.t.Fatalf("transaction %x is %+v, want %v in %d slots", txn, j, want, slots)
		}
		id, _ := strconv.Atoi(j.id)
		byID[id] = j
	}
	if len(byID) != jobs && !s.resynced {
		s.t.Errorf("the watch has seen %d of %d jobs", len(byID), jobs)
	}
	return byID
}

// restoreWithinCommits restores, for each backup, the time at which a job had become whole and the next one
// of the same commit had not.
func (s *sharedCommits) restoreWithinCommits(jobs map[int]watchedJob) {
	ctx := s.t.Context()
	catalog, err := backup.OpenCatalog(ctx, &s.bucket)
	s.must(err)
	restored := 0
	for _, e := range catalog.Entries() {
		s.must(e.Problem)
		s.must(e.ChangesProblem)
		var candidates []int
		for id, j := range jobs {
			covered := timeOfVersion(j.counted).After(e.Manifest.Time) && timeOfVersion(j.whole).Before(e.Until)
			if next := jobs[id+1]; covered && next.counted == j.counted+1 && next.whole > j.whole && jobs[id-1].whole < j.whole {
				candidates = append(candidates, id)
			}
		}
		if len(candidates) == 0 {
			continue
		}
		slices.Sort(candidates)
		id := candidates[s.rng.IntN(len(candidates))]
		past, err := backup.FindPast(ctx, &s.bucket, e.Manifest, timeOfVersion(jobs[id].whole))
		s.must(err)
		s.ask("FLUSHALL")
		_, err = restores.Restore(ctx, past, &s.bucket, nil, restores.ClusterTarget{Client: s.kv, Timeout: time.Minute}, restores.RestoreOptions{})
		s.must(err)
		want := id // unless an earlier job became whole later
		for earlier, j := range jobs {
			if j.whole > jobs[id].whole {
				want = min(want, earlier-1)
			}
		}
		if got := s.countWholeJobs("backup " + past.ID); got > want || got < want && !s.resynced {
			s.t.Errorf("the restore to job %d has %d jobs, want %d", id, got, want)
		}
		restored++
	}
	s.t.Logf("%d watched jobs (resynced: %t), %d restores within a commit", len(jobs), s.resynced, restored)
	if restored == 0 {
		s.t.Error("no jobs have shared a commit")
	}
}

func timeOfVersion(version uint64) time.Time { return time.UnixMicro(int64(version)) }

// countWholeJobs checks that the counter, the list and the hashes agree.
func (s *sharedCommits) countWholeJobs(where string) int {
	count, _ := strconv.Atoi(s.ask("GET", jobCounter).Text) // an absent counter is 0
	list, hashes := s.ask("LRANGE", jobList, "0", "-1").Items, s.ask("KEYS", "job:*").Items
	if len(list) != count || len(hashes) != count {
		s.t.Fatalf("%s has counted %d jobs, but has %d in the list and %d hashes", where, count, len(list), len(hashes))
	}
	for i := range count {
		id, _ := strconv.Atoi(strings.TrimPrefix(hashes[i].Text, "job:"))
		if list[i].Text != strconv.Itoa(i+1) || id > count {
			s.t.Fatalf("%s has %d jobs, with %s at position %d and the hash of job %d", where, count, list[i].Text, i, id)
		}
	}
	return count
}

func (s *sharedCommits) ask(command ...string) respclient.Reply {
	redis := s.connect(0)
	defer redis.Close()
	reply, err := redis.Do(s.t.Context(), command...)
	if err != nil || reply.Kind == respclient.Error {
		s.t.Fatalf("%v: %v, %v", command, reply, err)
	}
	return reply
}
