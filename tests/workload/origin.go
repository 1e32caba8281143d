package workload

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/readthrough"
	"github.com/ringfort/ringfort/tests/checker"
	"github.com/ringfort/ringfort/tests/fault/host"
	"github.com/ringfort/ringfort/tests/history"
)

const (
	// ReadThrough is the name of the workload [Origin]. It needs World.Holders, so Names omits it.
	ReadThrough = "read-through"
	// OriginQuotaPrefix is where a run of an Origin needs an evicting quota.
	OriginQuotaPrefix = cachePrefix + "origin/"
)

// What an Origin counts, besides [OriginMishaps].
const (
	originReads         = "reads"
	originTimedReads    = "reads after a commit in doubt"
	originSharedReads   = "reads of shared values"
	originNewReads      = "reads of the new type"
	originHits          = "hits in memory"
	originStale         = "stale values"
	originLoads         = "loads"
	originOvertaken     = "loads overtaken by a write"
	originMismatches    = "entries of another shape"
	originInvalidations = "invalidations"
	originFullClears    = "invalidations of everything"
	originChanges       = "finished changes"
	originWideChanges   = "changes of several keys"
	originStores        = "changes that store"
	originNewChanges    = "changes of the new type"
	originOverlaps      = "overlapping writes"
	originFailedChanges = "confirmed ends after an error"
	originLateCommits   = "commits after their marks"
	originDeployments   = "deployments"
	originEvictions     = "evictions"
	originExpirations   = "expirations of leased keys"
)

// OriginEssentials returns the counts without which a run of an Origin proves nothing.
func OriginEssentials() []string {
	return []string{
		originReads, originTimedReads, originSharedReads, originNewReads, originHits, originLoads, originMismatches,
		originInvalidations, originChanges, originDeployments, originEvictions,
	}
}

// OriginRarities returns the other counts, of which a short run may miss some.
func OriginRarities() []string {
	return append(OriginMishaps(),
		originStale, originOvertaken, originFullClears, originWideChanges, originStores, originNewChanges, originOverlaps,
		originFailedChanges, originLateCommits, originExpirations)
}

// SummarizeOrigin describes the counts of an Origin in one line.
func SummarizeOrigin(counts map[string]int) string {
	mishaps := 0
	for _, name := range OriginMishaps() {
		mishaps += counts[name]
	}
	return fmt.Sprintf("%d reads, %d finished changes, %d disturbed writers, %d deployments, %d evictions",
		counts[originReads], counts[originChanges], mishaps, counts[originDeployments], counts[originEvictions])
}

// The anomalies of an Origin.
const (
	invalidatedValue checker.Anomaly = "RT3: an invalidated value"
	falseCycle       checker.Anomaly = "RT5: a false cycle"
	replacedValue    checker.Anomaly = "RT10: a replaced value"
	wrongOutcome     checker.Anomaly = "RT10: a wrong outcome of a write"
	staleTooLong     checker.Anomaly = "RT11: stale for too long"
	misreadEntry     checker.Anomaly = "RT12: a misread entry"
	expiredHit       checker.Anomaly = "CL9: a hit after the expiration"
	inventedValue    checker.Anomaly = "a value that the origin never had"
	refusedConfig    checker.Anomaly = "a refused configuration"
)

const (
	readersPerHolder = 2
	originWriters    = 10
	// deployEvery is the time between two steps of a rolling deployment.
	deployEvery = 3 * time.Second
	// fillersPerQuota is how many fillers take up the whole quota.
	fillersPerQuota = 64
	fillerPrefix    = OriginQuotaPrefix + "filler/"
	// fillerTTL lies between the TTLs of marks and of rows. Marks are thus first in line for an eviction
	// that wrongly takes them, and no eviction hides a stale row.
	fillerTTL = 3 * readthrough.InDoubtPeriod
	// maxShownOps is how many of a row's writes a violation lists.
	maxShownOps = 10
)

var (
	retryThink = Span{10 * time.Millisecond, 60 * time.Millisecond}
	readThink  = Span{10 * time.Millisecond, 300 * time.Millisecond}
)

// Origin has the holders read the rows of a database through package readthrough, while writers change
// them and fail at every step. The versions of rows only rise, so it checks each read at once.
type Origin struct {
	// Open opens the client of a writer's process, which reaches the nodes through Dial.
	Open func(opts ...client.Option) (*client.Client, error)
	Dial host.Dialer
	// QuotaBytes is the limit of the evicting quota of OriginQuotaPrefix.
	QuotaBytes int
	// InDoubtTTL is that of all caches.
	InDoubtTTL time.Duration
	// Honest says that no clock of a node is wrong, so that InDoubtTTL is checked in real time as well as in
	// shard time.
	Honest bool
	// WithoutChange makes all writers commit, return on an error and otherwise invalidate, while their
	// callers hang up. That is not safe, and shows that the checker notices.
	WithoutChange bool

	db       database
	services []*service   // one for each holder
	expired  atomic.Int64 // how many of the expiring keys were seen to be gone
	fillers  int          // how many were acknowledged

	mu         sync.Mutex
	deck       []writePlan // the plans that are left of this round
	counts     map[string]int
	violations []checker.Violation // the first of each anomaly
}

// Work implements Workload.
func (o *Origin) Work(w *World, stop <-chan struct{}) {
	o.counts = make(map[string]int)
	for range hotRows {
		o.db.insert(true)
	}
	for i, h := range w.Holders {
		s := &service{origin: o, world: w, Holder: h, options: holderOptions(i)}
		if !s.deploy(false) {
			return
		}
		o.services = append(o.services, s)
	}
	var all sync.WaitGroup
	start := func(work func(k *worker)) {
		k := w.newWorker(stop)
		all.Go(func() { work(k) })
	}
	for _, s := range o.services {
		for range readersPerHolder {
			start(func(k *worker) { o.keepReading(k, s) })
		}
	}
	for id := range rowID(hotRows) {
		start(func(k *worker) { o.keepInvalidating(k, id) })
	}
	for range originWriters {
		start(o.keepWriting)
	}
	start(o.keepDeploying)
	start(o.keepFilling)
	start(o.keepExpiring)
	all.Wait()
}

func (o *Origin) anyService(k *worker) *service { return o.services[k.rng.IntN(len(o.services))] }

func (k *worker) awaitRunning(h Holder) bool {
	select {
	case <-h.Running():
		return true
	case <-k.stop:
		return false
	}
}

// keepReading reads the hot rows and the expiring keys.
func (o *Origin) keepReading(k *worker, s *service) {
	for k.restFor(readThink) && k.awaitRunning(s.Holder) {
		switch id := rowID(k.rng.IntN(hotRows + 2)); id {
		case hotRows:
			s.read(k, 0, 1, 2)
		case hotRows + 1:
			o.readExpiring(k, s.Holder)
		default:
			s.read(k, id)
		}
	}
}

// keepInvalidating changes a hot row twice in a short time, so that the second change meets the load after the first.
func (o *Origin) keepInvalidating(k *worker, id rowID) {
	pauses := [...]Span{{0, time.Duration(1+id) * briefTTL / 2}, {0, 300 * time.Millisecond}}
	for i := 0; k.restFor(pauses[i%2]); i++ {
		plan := writePlan{way: byInvalidate, deletes: k.rng.IntN(5) == 0}
		o.newWrite(k, o.anyService(k), plan, []rowID{id}).run()
	}
}

// keepDeploying gives one holder after another the new type, and then the old one again.
func (o *Origin) keepDeploying(k *worker) {
	for i := 0; k.restFor(Span{deployEvery, deployEvery}); i++ {
		round := i / len(o.services)
		if o.services[i%len(o.services)].deploy(round%2 == 0) {
			o.count(originDeployments, 1)
		}
	}
}

// keepFilling writes half of the quota at a time. Its pauses let entries with short TTLs, which are
// evicted first, live to their end.
func (o *Origin) keepFilling(k *worker) {
	value := make([]byte, o.QuotaBytes/fillersPerQuota)
	for n := 1; ; n++ {
		rest := Span{10 * time.Millisecond, 40 * time.Millisecond}
		if n > fillersPerQuota && n%(fillersPerQuota/2) == 0 {
			rest = Span{2 * time.Second, 6 * time.Second}
		}
		if !k.restFor(rest) {
			return
		}
		ctx, cancel := context.WithTimeout(context.Background(), k.timeout)
		_, err := k.client.Put(ctx, fmt.Sprint(fillerPrefix, n), value, client.WithTTL(fillerTTL))
		cancel()
		if err == nil {
			o.fillers++
		}
	}
}

func expiringKey(n int64) string { return fmt.Sprint(cachePrefix, "expiring/", n) }

// keepExpiring writes one key after another, and waits until a client without a cache finds it gone.
func (o *Origin) keepExpiring(k *worker) {
	for k.outlive(expiringKey(o.expired.Load()), briefTTL) {
		o.expired.Add(1)
		o.count(originExpirations, 1)
	}
}

// outlive writes a key with a TTL and waits until it is gone. It returns false if the work stops first.
func (k *worker) outlive(key string, ttl time.Duration) bool {
	id := k.client.NewRequestID() // so that a delayed attempt cannot bring the key back
	written := k.until(func(ctx context.Context) bool {
		_, err := k.client.Put(ctx, key, nil, client.WithTTL(ttl), client.WithRequestID(id))
		return err == nil
	})
	return written && k.restFor(Span{ttl * 3 / 4, ttl * 3 / 4}) && k.until(func(ctx context.Context) bool {
		_, err := k.client.Get(ctx, key)
		return isNotFound(err)
	})
}

// until repeats an attempt until it succeeds or the work stops.
func (k *worker) until(attempt func(ctx context.Context) bool) bool {
	for {
		ctx, cancel := context.WithTimeout(context.Background(), k.timeout)
		done := attempt(ctx)
		cancel()
		if done || !k.restFor(retryThink) {
			return done
		}
	}
}

// readExpiring takes a lease on the current key, and checks the previous one.
func (o *Origin) readExpiring(k *worker, h Holder) {
	ctx, cancel := context.WithTimeout(context.Background(), k.timeout)
	defer cancel()
	n := o.expired.Load()
	results, _ := h.GetMany(ctx, []string{expiringKey(n - 1), expiringKey(n)}, client.Piecewise())
	if gone := results[0]; gone.Err == nil {
		o.fail(expiredHit, gone.Item.Key, "the %v served it at %v", gone.Item.Served.By, k.Now())
	}
}

// Settle implements Workload. Every holder must be able to read the hot rows and the latest others again.
func (o *Origin) Settle(ctx context.Context, w *World) error {
	var all sync.WaitGroup
	failures := make([]error, len(o.services))
	for i, s := range o.services {
		all.Go(func() { failures[i] = s.settle(ctx) })
	}
	all.Wait()
	for _, s := range o.services {
		s.close()
	}
	left, err := w.Clients[0].Count(ctx, client.Prefix(fillerPrefix))
	if err == nil {
		o.count(originEvictions, max(0, o.fillers-int(left)))
	}
	return errors.Join(append(failures, err)...)
}

// Checker reports what the reads have shown, with the first writes of each row from the history.
func (o *Origin) Checker() Checker {
	return Checker{"origin", func(ops []history.Op) checker.Verdict {
		o.mu.Lock()
		defer o.mu.Unlock()
		verdict := checker.Verdict{Checked: o.counts[originReads], Violations: slices.Clone(o.violations)}
		for i := range verdict.Violations {
			v := &verdict.Violations[i]
			for _, op := range ops {
				if op.Key == v.Key && op.Kind != history.Get && len(v.Ops) < maxShownOps {
					v.Ops = append(v.Ops, op)
				}
			}
		}
		return verdict
	}}
}

// Counts returns what has happened, after Settle.
func (o *Origin) Counts() map[string]int {
	o.mu.Lock()
	defer o.mu.Unlock()
	return maps.Clone(o.counts)
}

func (o *Origin) count(what string, n int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.counts[what] += n
}

func (o *Origin) countIf(happened bool, what string) {
	if happened {
		o.count(what, 1)
	}
}

func (o *Origin) fail(anomaly checker.Anomaly, key, format string, args ...any) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !slices.ContainsFunc(o.violations, func(v checker.Violation) bool { return v.Anomaly == anomaly }) {
		o.violations = append(o.violations, checker.Violation{Checker: "origin", Anomaly: anomaly, Key: key, Message: fmt.Sprintf(format, args...)})
	}
}
