package workload

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/tests/checker"
	"github.com/ringfort/ringfort/tests/history"
)

// Directories is the name of the workload that NewDirectories makes.
const Directories = "directories"

// The forms of its operations that read a range.
const (
	formScan      = "Scan"
	formList      = "List"
	formCount     = "Count"
	formPages     = "later page"
	formUpdate    = "Update"
	formView      = "View"
	formSlowView  = "repeated slow View"
	formEmpty     = "Empty"
	formUnchanged = "Unchanged"
	formElse      = " (else)" // a suffix
)

// The names of the keys in a directory. Only one has a TTL, because each doubles the checker's states.
const (
	counterFile  = "n"
	expiringFile = "t"
)

var fileNames = []string{"a", "b", "c/1", "c/2", counterFile, expiringFile}

type directories struct {
	workers          int
	tagged, untagged *Rotation
}

// NewDirectories returns a workload that reads and writes small ranges, with and without a hash tag.
func NewDirectories(workers int) Workload {
	const maxOps, maxUnknown = checker.MaxOpsPerKey / 2, checker.MaxUnknownPerKey / 2
	return &directories{workers, newRotation("tagged", 1, maxOps, maxUnknown), newRotation("dir", 1, maxOps, maxUnknown)}
}

func (d *directories) Work(w *World, stop <-chan struct{}) {
	actions := []func(directory){
		directory.write, directory.write, directory.write, directory.get, directory.writeTwo,
		directory.scan, directory.list, directory.count, directory.pages,
		directory.update, directory.update, directory.view, directory.slowView, directory.ifEmpty, directory.ifUnchanged,
	}
	w.work(d.workers, stop, func(k *worker) {
		names := []*Rotation{d.tagged, d.untagged}[k.rng.IntN(2)]
		k.onUnknown = names.Unknown
		dir := directory{k, names.Pick(k.rng)}
		for range 2 { // without a pause, so that both fit within another worker's transaction
			actions[k.rng.IntN(len(actions))](dir)
		}
	})
}

func (d *directories) Settle(ctx context.Context, w *World) error {
	return settleReads(ctx, w, append(d.tagged.All(), d.untagged.All()...), func(ctx context.Context, k *worker, name string) error {
		dir := directory{k, name}
		return unless(k.doIn(ctx, dir.op(formView), func(ctx context.Context, op *history.Op) error {
			return k.client.View(ctx, runLeaves(op, scanLeaf(dir.whole()), history.Leaf{Kind: history.Get, Key: dir.marker()}))
		}))
	})
}

// directory is one worker's access to a directory.
type directory struct {
	*worker
	name string
}

func (d directory) prefix() string {
	if strings.HasPrefix(d.name, "tagged") {
		return "{" + d.name + "}/"
	}
	return d.name + "/"
}

// marker is a key outside the directory's range and slot.
func (d directory) marker() string { return d.name + ".marker" }

func (d directory) someKeys(n int) []string {
	keys := []string{d.marker()}
	for _, name := range fileNames {
		keys = append(keys, d.prefix()+name)
	}
	return d.someOf(keys, n)
}

func (d directory) op(form string, leaves ...history.Leaf) history.Op {
	return history.Op{Kind: history.Txn, Key: d.name, Form: form, Leaves: leaves}
}

// someWrites draws writes of different keys.
func (d directory) someWrites(n int) (leaves []history.Leaf) {
	for _, key := range d.someKeys(n) {
		leaf := history.Leaf{Kind: history.Put, Key: key, Value: d.Value()}
		switch {
		case d.rng.IntN(5) < 2:
			leaf = history.Leaf{Kind: history.Delete, Key: key}
		case key == d.prefix()+counterFile:
			leaf = history.Leaf{Kind: history.Add, Key: key, Delta: 1 + d.rng.Int64N(1000)}
		case key == d.prefix()+expiringFile:
			leaf.TTL = d.within(Span{10 * time.Millisecond, 300 * time.Millisecond})
		}
		leaves = append(leaves, leaf)
	}
	return leaves
}

func ttlOf(l history.Leaf) []client.WriteOption {
	if l.TTL == 0 {
		return nil
	}
	return []client.WriteOption{client.WithTTL(l.TTL)}
}

func opsOf(writes []history.Leaf) (ops []client.Op) {
	for _, l := range writes {
		switch l.Kind {
		case history.Put:
			ops = append(ops, client.OpPut(l.Key, []byte(l.Value), ttlOf(l)...))
		case history.Add:
			ops = append(ops, client.OpAdd(l.Key, l.Delta))
		default:
			ops = append(ops, client.OpDelete(l.Key))
		}
	}
	return ops
}

func (d directory) write() {
	d.do(d.op("", d.someWrites(1)...), func(ctx context.Context, op *history.Op) (err error) {
		switch l := op.Leaves[0]; l.Kind {
		case history.Put:
			_, err = d.client.Put(ctx, l.Key, []byte(l.Value), ttlOf(l)...)
		case history.Add:
			_, err = d.client.Add(ctx, l.Key, l.Delta)
		default:
			_, err = d.client.Delete(ctx, l.Key)
		}
		return err
	})
}

func (d directory) writeTwo() {
	d.do(d.op("", d.someWrites(2)...), func(ctx context.Context, op *history.Op) error {
		_, err := d.client.Txn().Then(opsOf(op.Leaves)...).Commit(ctx, client.CrossSlot())
		return err
	})
}

// get reads one key from anywhere, or several at one moment.
func (d directory) get() {
	keys, read := d.someKeys(1), reader(d.readSingly)
	if d.rng.IntN(3) == 0 {
		keys, read = d.someKeys(3), d.atomicReader()
	}
	d.do(d.op("", readsOf(keys...).Leaves...), func(ctx context.Context, op *history.Op) error {
		found, err := read(ctx, keys)
		for i, key := range keys {
			op.Leaves[i].Value = string(found[key].Value)
		}
		return err
	})
}

// someReads draws a scan, and often another read.
func (d directory) someReads() []history.Leaf {
	leaves := []history.Leaf{scanLeaf(d.someScan())}
	switch d.rng.IntN(4) {
	case 0:
		return append(leaves, scanLeaf(d.someScan()))
	case 1:
		return append(leaves, readsOf(d.marker()).Leaves...)
	case 2:
		return append(leaves, readsOf(d.someKeys(1)...).Leaves...)
	}
	return leaves
}

func (d directory) shuffled(leaves []history.Leaf) []history.Leaf {
	d.rng.Shuffle(len(leaves), func(i, j int) { leaves[i], leaves[j] = leaves[j], leaves[i] })
	return leaves
}

func (d directory) update() {
	leaves := d.shuffled(append(d.someReads(), d.someWrites(1+d.rng.IntN(2))...))
	d.do(d.op(formUpdate), func(ctx context.Context, op *history.Op) error {
		return d.client.Update(ctx, runLeaves(op, leaves...))
	})
}

func (d directory) view() {
	leaves := d.shuffled(d.someReads())
	d.do(d.op(formView), func(ctx context.Context, op *history.Op) error {
		return d.client.View(ctx, runLeaves(op, leaves...))
	})
}

// slowView pauses between its reads, and often reads other keys when it runs again.
func (d directory) slowView() {
	var leaves []history.Leaf
	d.do(d.op(formView), func(ctx context.Context, op *history.Op) error {
		return d.client.View(ctx, func(tx *client.Tx) error {
			if leaves != nil {
				op.Form = formSlowView
			}
			if leaves == nil || d.rng.IntN(2) == 0 {
				leaves = d.shuffled(append(readsOf(d.someKeys(2)...).Leaves, scanLeaf(d.part(2))))
			}
			op.Leaves = leaves
			for i := range leaves {
				if err := runLeaf(tx, &leaves[i]); err != nil {
					return err
				}
				if i == 0 {
					d.linger()
				}
			}
			return nil
		})
	})
}

// runLeaves returns the function of a transaction. The operation gets the answers of its last run.
func runLeaves(op *history.Op, leaves ...history.Leaf) func(*client.Tx) error {
	op.Leaves = leaves
	return func(tx *client.Tx) error {
		for i := range leaves {
			if err := runLeaf(tx, &leaves[i]); err != nil {
				return err
			}
		}
		return nil
	}
}

func runLeaf(tx *client.Tx, l *history.Leaf) error {
	switch l.Kind {
	case history.Put:
		tx.Put(l.Key, []byte(l.Value), ttlOf(*l)...)
	case history.Add:
		tx.Add(l.Key, l.Delta)
	case history.Delete:
		tx.Delete(l.Key)
	case history.Get:
		item, err := tx.Get(l.Key)
		if l.Value = string(item.Value); !isNotFound(err) {
			return err
		}
	default:
		r, asked := l.Range, *l.Range
		if r.Items = nil; r.Limit%2 == 0 {
			asked.Limit = 0 // the loop is left early instead
		}
		for item, err := range tx.Scan(selectionOf(r), scanOptions(&asked)...) {
			if err != nil {
				return err
			}
			if appendItem(r, item); len(r.Items) == r.Limit && asked.Limit == 0 {
				break
			}
		}
	}
	return nil
}

// condition is a comparison, and the leaf that says that it holds.
type condition struct {
	compare client.Compare
	leaf    history.Leaf
}

func (c condition) negated() history.Leaf {
	r := *c.leaf.Range
	r.False = true
	return history.Leaf{Kind: c.leaf.Kind, Range: &r}
}

func (d directory) someEmpty() condition {
	r := d.part(1 + d.rng.IntN(2))
	return condition{client.Empty(selectionOf(r)), history.Leaf{Kind: history.Empty, Range: r}}
}

func (d directory) ifEmpty() { d.commitIf(formEmpty, d.someEmpty()) }

func (d directory) ifUnchanged() {
	var report client.ScanReport
	r := d.someRange()
	r.Token = d.Value()
	leaf := history.Leaf{Kind: history.Unchanged, Range: new(*r)}
	if d.scanRange(r, client.WithReport(&report)).Outcome == history.Done && d.linger() {
		d.commitIf(formUnchanged, condition{client.Unchanged(selectionOf(r), report.Token()), leaf})
	}
}

// commitIf commits a transaction with two branches, and sometimes with a second condition.
func (d directory) commitIf(form string, conditions ...condition) {
	switch key := d.marker(); d.rng.IntN(6) {
	case 0:
		conditions = append(conditions, d.someEmpty())
	case 1:
		absent := history.Leaf{Kind: history.Empty, Range: &history.Range{From: key, To: key + "!"}}
		conditions = append(conditions, condition{client.KeyAbsent(key), absent})
	}
	then, otherwise := d.someWrites(1+d.rng.IntN(2)), d.someWrites(d.rng.IntN(2))
	t := d.client.Txn().Then(opsOf(then)...).Else(opsOf(otherwise)...)
	for _, c := range conditions {
		t.If(c.compare)
		then = slices.Insert(then, 0, c.leaf)
	}
	op := d.do(d.op(form, then...), func(ctx context.Context, op *history.Op) error {
		r, err := t.Commit(ctx, client.CrossSlot())
		if err != nil || r.Succeeded {
			return err
		}
		if r.FailedCompare < 1 || r.FailedCompare > len(conditions) {
			return fmt.Errorf("%w: comparison %d of %d has failed", errContract, r.FailedCompare, len(conditions))
		}
		op.Form, op.Leaves = form+formElse, slices.Insert(otherwise, 0, conditions[r.FailedCompare-1].negated())
		return nil
	})
	if op.Outcome == history.Unknown && len(otherwise) > 0 { // either branch may be applied
		op.Leaves = otherwise
		d.Record(op)
	}
}

// RangeActivity counts the successful operations that have read a range, by their form.
type RangeActivity map[string]int

// RangeActivityOf counts those that had returned by a time.
func RangeActivityOf(ops []history.Op, until time.Duration) RangeActivity {
	a := make(RangeActivity)
	for i := range ops {
		if op := &ops[i]; op.Form != "" && op.Outcome == history.Done && op.Return <= until {
			a[op.Form]++
		}
	}
	return a
}

// Reads returns the number of consistent scans and views.
func (a RangeActivity) Reads() int {
	return a[formScan] + a[formList] + a[formCount] + a[formPages] + a[formView] + a[formSlowView]
}

// Commits returns the number of transactions that wrote after their ranges had passed the check.
func (a RangeActivity) Commits() int { return a[formUpdate] + a[formEmpty] + a[formUnchanged] }

// Enough returns an error unless each form has succeeded at least n times.
func (a RangeActivity) Enough(n int) (err error) {
	for _, form := range []string{
		formScan, formList, formCount, formPages, formUpdate, formView, formSlowView,
		formEmpty, formEmpty + formElse, formUnchanged, formUnchanged + formElse,
	} {
		if a[form] < n {
			err = errors.Join(err, fmt.Errorf("%s has succeeded %d times, want at least %d", form, a[form], n))
		}
	}
	return err
}
