package logstore

import (
	"errors"
	"fmt"
	"runtime"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/storage/segments"
)

// fail marks the database dead and tells the owner, once. From then on nothing
// is acknowledged, whatever Fatal does. Any goroutine may call it, so it waits for
// nothing but Fatal.
func (d *DB) fail(err error) {
	if !d.failing.CompareAndSwap(false, true) {
		return
	}
	d.cause = err
	close(d.dead)
	d.opts.Logger.Error("the log database failed and the node must stop", "err", err)
	d.opts.Fatal(err)
}

// Failed is closed when the database is dead.
func (d *DB) Failed() <-chan struct{} { return d.dead }

func (d *DB) alive() bool {
	select {
	case <-d.dead:
		return false
	default:
		return true
	}
}

// answer hands err to raft, or keeps a caller that has no answer: see "Fatal errors"
// in the package comment.
func (d *DB) answer(err error) error {
	if err == errUnanswered {
		<-d.released
		runtime.Goexit()
	}
	return err
}

// unanswered is the error for callers that are not raft.
func (d *DB) unanswered() error {
	if !d.alive() {
		return kverr.New(kverr.Internal, "logstore: the log database failed: %w", d.cause)
	}
	return kverr.New(kverr.Closed, "logstore: the log database is closed")
}

// CorruptError says that the database lost or damaged what it had acknowledged.
// Open returns it inside a *kverr.Error of kind Internal. The node must not vote
// with such a log: its data directory has to be wiped, and the node joins as a
// new one.
type CorruptError struct {
	Group uint64 // 0 when it concerns the whole database
	What  string // "last index", "current term", …; empty when Detail says it all
	Have  uint64 // the figure found
	Want  uint64 // the figure that was acknowledged
	// Detail says what is wrong where no two figures can.
	Detail string
}

// Error names the group and the figures.
func (e *CorruptError) Error() string {
	what := e.Detail
	if e.What != "" {
		what = fmt.Sprintf("%s is %d, but %d was acknowledged", e.What, e.Have, e.Want)
	}
	if e.Group == 0 {
		return what
	}
	return fmt.Sprintf("group %d: %s", e.Group, what)
}

const corruptAdvice = "do not start the node with this data: if all shards have leaders, wipe the data directory and join the cluster " +
	"as a new node, but keep a copy until kvctl cluster status is healthy, or if it has replicas in store/set-aside; " +
	"otherwise keep it, and save its keys with kvnode dump"

func corrupt(dir string, e *CorruptError) error {
	err := kverr.New(kverr.Internal, "logstore: log database in %s is corrupt: %w; %s", dir, e, corruptAdvice)
	err.Shard = e.Group
	return err
}

// explain adds what to do to an error of the segments, and counts damage.
func (d *DB) explain(err error) error {
	if damage, ok := errors.AsType[*segments.DamageError](err); ok {
		d.opts.Events.Corruption()
		return corrupt(d.opts.Dir, &CorruptError{Detail: damage.Error()})
	}
	if errors.Is(err, segments.ErrFormat) {
		return kverr.New(kverr.Format, "logstore: %w: run the version that wrote it", err)
	}
	return err
}

// refusal is an answer to one caller; any other error of the writer is the end.
type refusal struct{ error }

func refuse(kind kverr.Kind, group uint64, format string, args ...any) error {
	err := kverr.New(kind, "logstore: group %d: %w", group, fmt.Errorf(format, args...))
	err.Shard = group
	return refusal{err}
}

// errUnanswered is what submit says when no answer will ever come: the database
// is dead or closed.
var errUnanswered = errors.New("logstore: the log database has failed or is closed")
