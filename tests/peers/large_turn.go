package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/ringfort/ringfort/tests/peers/internal/proc"
)

// turn is one round of one system. It has one cluster at a time, and reuses it while it can.
type turn struct {
	options       *options
	contender     *contender
	round         int
	data          dataset
	original      *exportSum // of the first export of this dataset by any build
	dir, location string     // of the cluster and of the backup

	nodes   *deployment // the contender's system, unless that is etcd
	full    bool        // the cluster holds the dataset
	row     string      // being measured
	took    map[string]time.Duration
	samples []sample
}

// runTurns measures each row in all turns before the next row.
func runTurns(ctx context.Context, turns []*turn, selected []string) (failed error) {
	plans := make([][]largeRow, len(turns))
	for i, t := range turns {
		plans[i] = t.plan(selected)
	}
	for _, r := range largeRows {
		for i, t := range turns {
			if ctx.Err() == nil && slices.ContainsFunc(plans[i], func(planned largeRow) bool { return planned.name == r.name }) {
				failed = errors.Join(failed, t.measure(ctx, r))
			}
			if len(turns) > 1 && t.row == r.name && t.contender.system != nil { // Its compactions must not slow the next one.
				t.settle(ctx)
			}
		}
	}
	for _, t := range turns {
		failed = errors.Join(failed, t.finish(selected))
	}
	return failed
}

func (t *turn) plan(selected []string) []largeRow {
	if t.contender.name == "etcd" {
		return planEtcdRows(selected)
	}
	_, missing := os.Stat(t.location)
	return planRows(selected, missing == nil, t.original.records > 0)
}

// measure runs a row. If that fails, the next one gets a new cluster.
func (t *turn) measure(ctx context.Context, r largeRow) error {
	t.row = r.name
	err := t.prepare(ctx, r)
	if err == nil {
		err = r.measure(t, ctx)
	}
	if err == nil || ctx.Err() != nil {
		return nil
	}
	err = fmt.Errorf("%v: %w", t, err)
	note("FAILED: %v", err)
	return errors.Join(err, t.discard())
}

func (t *turn) finish(selected []string) (failed error) {
	if slices.Contains(selected, "backup") { // The next round makes its own.
		failed = os.RemoveAll(t.location)
	}
	if t.contender.name == "etcd" {
		for _, s := range t.samples {
			if s.Row += tagSuffix; slices.Contains(selected, s.Row) {
				t.samples = append(t.samples, s)
			}
		}
	}
	return errors.Join(failed, t.discard())
}

func (t *turn) String() string {
	return fmt.Sprintf("%d keys, round %d, %s, %s", t.data.keys, t.round, t.contender.name, t.row)
}

func (t *turn) record(unit string, value float64) {
	note("%s %v: %s %s", time.Now().Format(time.TimeOnly), t, rounded(value), unit)
	t.samples = append(t.samples, sample{t.data.keys, t.round, t.contender.name, t.row, unit, value})
}

// prepare provides the idle cluster that a row starts from.
func (t *turn) prepare(ctx context.Context, r largeRow) (err error) {
	tagged := strings.HasSuffix(r.name, tagSuffix)
	if r.from == loaded && t.full && t.data.tagged == tagged {
		t.settle(ctx)
		return nil
	}
	if err := t.discard(); err != nil {
		return err
	}
	c := t.contender
	c.system, err = c.start(ctx, setup{dir: t.dir, binary: c.binary, keys: t.data.keys, valueSize: t.data.valueSize})
	t.nodes, _ = c.system.(*deployment)
	t.data.tagged = tagged
	if err != nil || r.from == unformed {
		return err
	}
	if t.nodes != nil {
		if err := t.nodes.form(ctx); err != nil {
			return err
		}
	}
	if err := t.expectKeys(ctx, 0); err != nil || r.from == empty { // This also waits for etcd's leader.
		return err
	}
	if err := t.data.load(ctx, c.system); err != nil {
		return err
	}
	t.settle(ctx)
	return t.expectKeys(ctx, t.data.keys)
}

func (t *turn) discard() error {
	if t.contender.system != nil {
		t.contender.system.stop()
	}
	t.contender.system, t.nodes, t.full = nil, nil, false
	return os.RemoveAll(t.dir)
}

func (t *turn) settle(ctx context.Context) {
	if !settle(ctx, []*contender{t.contender}, time.Second, t.options.Settle) {
		note("%v: the servers are still busy; see -settle", t)
	}
}

// expectKeys checks how many of the dataset's keys the cluster has.
func (t *turn) expectKeys(ctx context.Context, want int) error {
	got, err := t.count(ctx)
	if err != nil {
		return err
	}
	t.full = got == t.data.keys
	return expectCount("keys in the cluster", got, want)
}

func (t *turn) count(ctx context.Context) (int, error) {
	if t.nodes != nil {
		var result struct{ Count int }
		err := t.nodes.query(ctx, &result, "count", dataPrefix, "--timeout", "5m")
		return result.Count, err
	}
	s, err := t.contender.system.connect(ctx)
	if err != nil {
		return 0, err
	}
	defer s.close()
	r, err := s.(etcdStore).c.Get(ctx, dataPrefix, clientv3.WithPrefix(), clientv3.WithCountOnly())
	if err != nil {
		return 0, err
	}
	return int(r.Count), nil
}

// timed measures an operation on the whole dataset. Its rate counts only if the checks, which are not
// timed, pass.
func timed(operation step, checks ...step) step {
	return func(t *turn, ctx context.Context) error {
		began := time.Now()
		if err := operation(t, ctx); err != nil {
			return err
		}
		took := time.Since(began)
		if err := sequence(checks...)(t, ctx); err != nil {
			return err
		}
		t.took[t.row] = took
		t.record("keys/s", float64(t.data.keys)/took.Seconds())
		return nil
	}
}

// sequence stops at the first error.
func sequence(steps ...step) step {
	return func(t *turn, ctx context.Context) error {
		for _, s := range steps {
			if err := s(t, ctx); err != nil {
				return err
			}
		}
		return nil
	}
}

// relativeTo compares the row's time with that of another, if that was measured.
func relativeTo(other string) step {
	return func(t *turn, _ context.Context) error {
		if base := t.took[other]; base > 0 {
			t.record("times as long as "+other, t.took[t.row].Seconds()/base.Seconds())
		}
		return nil
	}
}

// bytesWritten includes the compactions that a load leaves behind.
func (t *turn) bytesWritten(ctx context.Context) error {
	t.settle(ctx)
	pids := t.contender.system.pids()
	written, err := proc.Written(pids)
	if err == nil && ctx.Err() == nil {
		t.record("bytes written per byte", float64(written)/float64(len(pids)*t.data.keys*t.data.recordBytes()))
	}
	return err
}
