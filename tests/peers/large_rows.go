package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/ringfort/ringfort/internal/workload"
)

// tagSuffix marks the rows whose keys have hash tags.
const tagSuffix = "-tag"

// step is a part of a row's measurement.
type step func(*turn, context.Context) error

// clusterState is what a row starts from.
type clusterState int

const (
	loaded clusterState = iota
	empty
	unformed
)

type largeRow struct {
	name           string
	from           clusterState
	needs          []string // earlier rows
	etcd, optional bool
	measure        step
}

var measureLoad = sequence(timed((*turn).load, (*turn).hasAll), (*turn).bytesWritten)

// largeRows are in the order in which they run. Those that change the data follow those that read it.
var largeRows = []largeRow{
	{name: "load", from: empty, etcd: true, measure: measureLoad},
	{name: "get", etcd: true, measure: requests(dataset.get)},
	{name: "list", etcd: true, measure: requests(dataset.list)},
	{name: "backup", measure: timed((*turn).backup)},
	{name: "verify", measure: sequence(timed((*turn).verify), relativeTo("backup"))},
	{name: "export", measure: timed((*turn).export)},
	{name: "scan", measure: timed((*turn).scan)},
	{name: "put", etcd: true, measure: requests(dataset.put)},
	{name: "verify-share", optional: true, measure: amongClients((*turn).verify)},
	{name: "delete", measure: timed((*turn).deleteRange, (*turn).hasNone)},
	{name: "import", from: empty, measure: timed((*turn).importRecords, (*turn).hasAll)},
	{name: "restore-live", from: empty, needs: []string{"backup"}, measure: timed((*turn).restoreLive, (*turn).hasAll)},
	{name: "restore-share", from: empty, needs: []string{"backup"}, optional: true, measure: amongClients((*turn).restoreLive, (*turn).hasAll)},
	{name: "delete-share", optional: true, measure: amongClients((*turn).deleteRange, (*turn).hasNone)},
	{name: "restore-new", from: unformed, needs: []string{"backup"},
		measure: timed(sequence((*turn).restoreNew, (*turn).replicated), (*turn).indexed, (*turn).hasAll)},
	{name: "restore-new-killed", from: unformed, needs: []string{"restore-new", "export"}, optional: true,
		measure: interrupted((*turn).restoreNew, "restore-new")},
	{name: "restore-log", from: empty, needs: []string{"backup"}, optional: true,
		measure: timed(sequence((*turn).restoreLog, (*turn).replicated), (*turn).hasAll)},
	{name: "restore-log-killed", from: empty, needs: []string{"restore-log", "export"}, optional: true,
		measure: interrupted((*turn).restoreLog, "restore-log")},
	{name: "load-tag", from: empty, measure: measureLoad},
	{name: "get-tag", measure: requests(dataset.get)},
	{name: "list-tag", measure: requests(dataset.list)},
	{name: "put-tag", measure: requests(dataset.put)},
}

// planRows returns the selected rows and those that they need, except for a backup or an export that
// an earlier round has made.
func planRows(selected []string, backedUp, exported bool) (rows []largeRow) {
	done, needed := map[string]bool{"backup": backedUp, "export": exported}, []string{}
	for _, r := range slices.Backward(largeRows) {
		if slices.Contains(selected, r.name) || slices.Contains(needed, r.name) && !done[r.name] {
			rows, needed = append(rows, r), append(needed, r.needs...)
		}
	}
	slices.Reverse(rows)
	return rows
}

// planEtcdRows replaces each row with hash tags, which mean nothing to etcd, by that without them.
func planEtcdRows(selected []string) (rows []largeRow) {
	for _, r := range largeRows {
		if r.etcd && (slices.Contains(selected, r.name) || slices.Contains(selected, r.name+tagSuffix)) {
			rows = append(rows, r)
		}
	}
	return rows
}

// requests measures a request for random keys.
func requests(request func(dataset, context.Context, caller) error) step {
	return func(t *turn, ctx context.Context) error {
		t.options.draws++ // A repeated sequence of keys would find them in the caches.
		r, err := t.options.measure(ctx, t.contender, job{
			shape: largeShape, keys: workload.NewKeys(workload.Uniform, t.data.keys), seed: t.options.Seed + t.options.draws<<32,
			operation: func(ctx context.Context, c caller) error { return request(t.data, ctx, c) },
		})
		if err == nil {
			t.record("requests/s", r.PerSecond)
		}
		return err
	}
}

func (t *turn) load(ctx context.Context) error    { return t.data.load(ctx, t.contender.system) }
func (t *turn) hasAll(ctx context.Context) error  { return t.expectKeys(ctx, t.data.keys) }
func (t *turn) hasNone(ctx context.Context) error { return t.expectKeys(ctx, 0) }

// reportsAll runs a command that must report the number of keys in a field of its output.
func (t *turn) reportsAll(ctx context.Context, field string, args ...string) error {
	var result map[string]any
	if err := t.nodes.query(ctx, &result, args...); err != nil {
		return err
	}
	n, _ := result[field].(float64)
	return expectCount(field, int(n), t.data.keys)
}

func (t *turn) backup(ctx context.Context) error {
	return t.reportsAll(ctx, "records", "backup", "create", "--to", t.location, "--rate", "0")
}

func (t *turn) deleteRange(ctx context.Context) error {
	return t.reportsAll(ctx, "deleted", "delete-range", dataPrefix, "--yes")
}

func (t *turn) verify(ctx context.Context) error {
	var result struct {
		Shards []struct{ Replicas []struct{ Keys int } }
	}
	if err := t.nodes.query(ctx, &result, "cluster", "verify"); err != nil {
		return err
	}
	hashed := 0 // includes the shards' metadata
	for _, s := range result.Shards {
		for _, r := range s.Replicas {
			hashed += r.Keys
		}
	}
	return require(hashed >= deployedNodes*t.data.keys, fmt.Sprintf("all replicas together hashed only %d keys", hashed))
}

func (t *turn) export(ctx context.Context) error {
	var sum exportSum
	if err := t.nodes.run(ctx, nil, &sum, "export"); err != nil {
		return err
	}
	if err := expectCount("exported keys", sum.records, t.data.keys); err != nil {
		return err
	}
	if t.row == "export" && t.original.records == 0 {
		*t.original = sum
	}
	return require(sum == *t.original, "the export differs from the original's")
}

func (t *turn) scan(ctx context.Context) error {
	check := &scanCheck{keyBytes: len(t.data.key(0)), valueBytes: t.data.valueSize}
	if err := t.nodes.run(ctx, nil, check, "scan", dataPrefix, "-o", "raw"); err != nil {
		return fmt.Errorf("after %d keys in order: %w", check.records, err)
	}
	return expectCount("scanned keys", check.records, t.data.keys)
}

func (t *turn) importRecords(ctx context.Context) error {
	r, w := io.Pipe()
	defer r.Close()
	go func(d dataset) { w.CloseWithError(d.writeRecords(w)) }(t.data)
	return t.nodes.run(ctx, r, nil, "import", "-")
}

func (t *turn) restoreLive(ctx context.Context) error {
	return t.reportsAll(ctx, "records", "backup", "restore", "--from", t.location, "--prefix", dataPrefix)
}

func (t *turn) restoreLog(ctx context.Context) error {
	return t.nodes.run(ctx, nil, nil, "backup", "restore", "--from", t.location)
}

// restoreNew forms the cluster from the backup, in two commands if the build cannot do it in one.
func (t *turn) restoreNew(ctx context.Context) error {
	var help strings.Builder
	if err := t.nodes.run(ctx, nil, &help, "cluster", "init", "--help"); err != nil {
		return err
	}
	if strings.Contains(help.String(), "--from ") {
		return t.nodes.form(ctx, "--from", t.location)
	}
	if err := t.nodes.form(ctx, "--wait"); err != nil {
		return err
	}
	return t.restoreLog(ctx)
}

func (t *turn) replicated(ctx context.Context) error { return t.nodes.awaitReplicas(ctx, false) }

// indexed reports the work that a restore has left for the background.
func (t *turn) indexed(ctx context.Context) error {
	began := time.Now()
	err := t.nodes.awaitReplicas(ctx, true)
	if err == nil {
		t.record("more seconds until indexed", time.Since(began).Seconds())
	}
	return err
}
