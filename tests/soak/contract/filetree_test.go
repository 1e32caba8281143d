package contract

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/examples/filetree/tree"
	"github.com/ringfort/ringfort/cluster/local"
	"github.com/ringfort/ringfort/tests/harness"
)

var treeDuration = flag.Duration("contract.tree-duration", 15*time.Second, "for how long new rounds of faults strike the file trees")

const (
	treeCallers  = 6
	callsPerTree = 200 // keeps each history short enough to check
	leastOfEach  = 10  // of the wanted outcomes
	onePage      = 1000
)

var (
	treeRefusals = []error{fs.ErrExist, fs.ErrNotExist, tree.ErrNotEmpty, tree.ErrQuota}
	// faultErrors are what faults and contention may cause, besides client.ErrInDoubt.
	faultErrors = []error{client.ErrTimeout, client.ErrUnavailable, client.ErrOverloaded, client.ErrChanged, client.ErrCompacted}

	wantedOutcomes = []string{
		"mkdir", "create", "remove directory", "remove file", "rename directory", "rename file",
		"list", "list in pages", "scan", "scan in pages", tree.ErrNotEmpty.Error(), tree.ErrQuota.Error(),
	}
)

// Callers race on small trees of the filetree example. All results, including refusals and paged
// listings, must be those of a tree that serves one call at a time.
func TestRG3_FileTreesStayIntact(t *testing.T) {
	seed, o := newSeed(t), newOperator(newCluster(t))
	f := &faults{t: t, cluster: o.cluster}
	loads := []*treeLoad{newTreeLoad(t, "tree-%d/"), newTreeLoad(t, "{tree-%d}/")}

	running, cancel := context.WithCancel(t.Context())
	var all sync.WaitGroup
	stop := func() { cancel(); all.Wait() }
	defer stop()
	all.Go(func() { f.moveAndCut(running, random(seed, 1)) })
	for i := range uint64(treeCallers) {
		cl := o.cluster.Client(client.WithDialer(f.lines.Dial))
		for _, l := range loads {
			all.Go(func() { l.work(running, cl, random(seed, 2+i)) })
		}
	}

	// On a slow machine, the faults continue until enough calls have succeeded.
	rounds, r, end := 0, random(seed, 0), time.Now().Add(*treeDuration)
	tooFew := func(l *treeLoad) bool { return len(l.rareOutcomes()) > 0 }
	for ; time.Now().Before(end) || slices.ContainsFunc(loads, tooFew) && time.Since(end) < stepTimeout; rounds++ {
		o.killSplitPauseMerge(r)
	}
	stop()
	t.Logf("%d rounds of a kill, a split, a pause and a merge; %d leadership transfers", rounds, f.moves.Load())
	for _, l := range loads {
		l.check(o.client)
	}
}

func (o *operator) killSplitPauseMerge(r *rand.Rand) {
	names, err := o.cluster.Names()
	harness.Check(o, err)
	killed, paused := names[r.IntN(len(names))], names[r.IntN(len(names))]
	for _, step := range []func(){
		func() { harness.Check(o, o.cluster.Kill(o.Context(), killed)) },
		func() { o.cluster.Apply(local.Config{}) },
		func() { o.whenAvailable("shard", "split", "2") },
		func() { harness.Check(o, o.cluster.Pause(o.Context(), paused)) },
		func() { harness.Check(o, o.cluster.Resume(o.Context(), paused)) },
		func() { o.whenAvailable("shard", "merge", "2") },
	} {
		harness.Pause(o.Context(), between(r, 200*time.Millisecond, 2*time.Second))
		step()
	}
}

// treeLoad makes random calls on one tree after another, and records them.
type treeLoad struct {
	t            *testing.T
	pattern      string // of the prefixes
	calls, clock atomic.Int64

	mu        sync.Mutex
	histories map[string][]porcupine.Operation // by prefix
	outcomes  map[string]int
}

func newTreeLoad(t *testing.T, pattern string) *treeLoad {
	return &treeLoad{t: t, pattern: pattern, histories: map[string][]porcupine.Operation{}, outcomes: map[string]int{}}
}

func (l *treeLoad) work(running context.Context, cl *client.Client, r *rand.Rand) {
	for running.Err() == nil {
		n := int(l.calls.Add(1))
		prefix, c := fmt.Sprintf(l.pattern, n/callsPerTree), randomTreeCall(r, n)
		if err := l.record(cl, prefix, c); err != nil && firstMatch(err, faultErrors) == nil {
			l.t.Errorf("%s: %v: %v", prefix, c, err)
			return
		}
	}
}

func randomTreeCall(r *rand.Rand, unique int) treeCall {
	dir := func() string { return oneOf(r, "a/", "b/", "c/") + oneOf(r, "", "", "d/") }
	file := func() string { return dir() + oneOf(r, "b", "x", "y") }
	from, to := dir(), dir()
	for strings.HasPrefix(to, from) {
		to = dir()
	}
	create := treeCall{verb: createFile, path: file(), number: unique}
	return oneOf(r, create, create,
		treeCall{verb: makeDir, path: dir(), number: oneOf(r, tree.NoQuota, tree.NoQuota, 1, 2, 3)},
		treeCall{verb: removeDir, path: dir()},
		treeCall{verb: removeFile, path: file()},
		treeCall{verb: renameDir, path: from, to: to},
		treeCall{verb: renameFile, path: file(), to: file()},
		treeCall{verb: renameFile, path: from + "y", to: from + "b"}, // to an earlier page
		treeCall{verb: renameFile, path: from + "b", to: from + "y"},
		treeCall{verb: listDir, path: dir(), number: oneOf(r, 1, 1, onePage)},
		treeCall{verb: scanTree, number: oneOf(r, 3, onePage)})
}

func oneOf[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

func firstMatch(err error, kinds []error) error {
	for _, kind := range kinds {
		if errors.Is(err, kind) {
			return kind
		}
	}
	return nil
}

// record makes a call and adds it to the history, unless it fails without a result or an effect.
func (l *treeLoad) record(cl *client.Client, prefix string, c treeCall) error {
	op := porcupine.Operation{Input: c, Call: l.clock.Add(1)}
	entries, err := c.run(l.t.Context(), cl, prefix)
	op.Return = l.clock.Add(1)

	l.mu.Lock()
	defer l.mu.Unlock()
	refusal, outcome := firstMatch(err, treeRefusals), string(c.verb)
	switch {
	case errors.Is(err, client.ErrInDoubt):
		refusal, outcome, op.Return = client.ErrInDoubt, "in doubt", math.MaxInt64
	case refusal != nil:
		outcome = refusal.Error()
	case err != nil:
		l.outcomes[fmt.Sprint("failed: ", firstMatch(err, faultErrors))]++
		return err
	case len(entries) > c.number:
		outcome += " in pages"
	}
	op.Output = treeResult{entries, refusal}
	l.histories[prefix] = append(l.histories[prefix], op)
	l.outcomes[outcome]++
	return nil
}

func (c treeCall) run(ctx context.Context, cl *client.Client, prefix string) (treeState, error) {
	switch files := tree.New(cl, prefix); c.verb {
	case makeDir:
		return nil, files.Mkdir(ctx, c.path, c.number)
	case createFile:
		return nil, files.Create(ctx, c.path, fmt.Append(nil, c.number))
	case removeDir, removeFile:
		return nil, files.Remove(ctx, c.path)
	case renameDir, renameFile:
		return nil, files.Rename(ctx, c.path, c.to)
	case listDir:
		return listInPages(ctx, files, c.path, c.number)
	default:
		return scanInPages(ctx, cl, prefix, c.number)
	}
}

func listInPages(ctx context.Context, files *tree.Tree, dir string, limit int) (treeState, error) {
	entries := treeState{}
	for from := (*tree.Cursor)(nil); ; {
		page, next, err := files.List(ctx, dir, limit, from)
		for _, e := range page {
			if entries.has(e.Name) {
				return nil, fmt.Errorf("%s is listed twice", e.Name)
			}
			entries[e.Name] = string(e.Data)
		}
		if from = next; from == nil {
			return entries, err
		}
	}
}

func scanInPages(ctx context.Context, cl *client.Client, prefix string, limit int) (treeState, error) {
	var first client.ScanReport
	entries, last := treeState{}, ""
	opts := []client.ScanOption{client.WithReport(&first)}
	for asked := 0; len(entries) == asked; asked += limit {
		for item, err := range cl.Scan(ctx, client.Prefix(prefix), append(opts, client.Limit(limit))...) {
			if err != nil {
				return nil, err
			}
			if item.Key <= last {
				return nil, fmt.Errorf("%s follows %s", item.Key, last)
			}
			entries[strings.TrimPrefix(item.Key, prefix)], last = string(item.Value), item.Key
		}
		opts = []client.ScanOption{client.At(first.Token()), client.StartAfter(last)}
	}
	return entries, nil
}

func (l *treeLoad) rareOutcomes() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(wantedOutcomes), func(o string) bool { return l.outcomes[o] >= leastOfEach })
}

// check ends each history with a scan, and checks it. The callers must have stopped.
func (l *treeLoad) check(cl *client.Client) {
	l.t.Logf("%s: %d calls on %d trees: %v", l.pattern, l.calls.Load(), len(l.histories), l.outcomes)
	if rare := l.rareOutcomes(); len(rare) > 0 {
		l.t.Errorf("%s: fewer than %d calls had the outcomes %q", l.pattern, leastOfEach, rare)
	}
	for _, prefix := range slices.Sorted(maps.Keys(l.histories)) {
		harness.Check(l.t, l.record(cl, prefix, treeCall{verb: scanTree, number: onePage}))
		if err := checkTreeHistory(l.histories[prefix]); err != nil {
			l.t.Errorf("%s: %v", prefix, err)
			for _, op := range l.histories[prefix] {
				l.t.Logf("%d to %d: %v: %v, %v", op.Call, op.Return, op.Input, op.Output.(treeResult).entries, op.Output.(treeResult).refusal)
			}
			return
		}
	}
}

func checkTreeHistory(history []porcupine.Operation) error {
	for _, op := range history {
		if op.Input.(treeCall).verb != scanTree {
			continue
		}
		if err := op.Output.(treeResult).entries.checkIntact(); err != nil {
			return fmt.Errorf("the scan at %d: %w", op.Call, err)
		}
	}
	if verdict := porcupine.CheckOperationsTimeout(treeModel, history, stepTimeout); verdict != porcupine.Ok {
		return fmt.Errorf("found no order of the calls that explains their results: %s", verdict)
	}
	return nil
}
