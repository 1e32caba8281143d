package writing

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
)

const (
	reportEvery = time.Second
	// resultPiece is well below the size limit of a message.
	resultPiece = 256 << 10
)

var errReadHangs = kverr.New(kverr.Unavailable, "a read of the backup snapshot did not finish within %s", pageTimeout)

// WorkerOptions configure a Worker. All are required.
type WorkerOptions struct {
	// Open returns the location of a task, provided that it has the task's marker. The storage must
	// call permit before each operation, and fail if that does.
	Open func(ctx context.Context, task *peerv1.BackupTask, permit func(context.Context) error) (locations.Storage, error)
	Read Reader
	// Rest pauses for the node's clients after some work.
	Rest  func(ctx context.Context, worked time.Duration)
	Clock clock.Clock
}

// Worker carries out the tasks that the coordinators of backups send to a node. Safe for concurrent use.
type Worker struct {
	o       WorkerOptions
	running chan struct{} // a semaphore, which bounds the memory for packs

	read, written, failed atomic.Int64
}

// WorkerTotals count what a Worker has done since it was created.
type WorkerTotals struct {
	Read    int64 // bytes of keys and values
	Written int64 // bytes of the new packs of finished ranges
	Failed  int64 // ranges, not counting those that their coordinator gave up
}

// NewWorker returns an idle worker.
func NewWorker(o WorkerOptions) *Worker {
	return &Worker{o: o, running: make(chan struct{}, FewestRanges)}
}

// Totals returns the worker's counters.
func (w *Worker) Totals() WorkerTotals {
	return WorkerTotals{Read: w.read.Load(), Written: w.written.Load(), Failed: w.failed.Load()}
}

// Serve carries out the task of a stream. It waits if the node is busy with too many others.
func (w *Worker) Serve(stream peerv1.BackupTasks_RunBackupTaskServer) error {
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	task := first.GetTask()
	if task == nil {
		return kverr.New(kverr.Invalid, "the first request must have the backup task")
	}
	link := &uplink{stream: stream, clock: w.o.Clock, sending: make(chan struct{}, 1)}
	ctx, cancel := context.WithCancelCause(stream.Context())
	var reporting sync.WaitGroup
	defer reporting.Wait()
	defer cancel(nil)
	reporting.Go(func() { link.keepReporting(ctx) })
	result, err := w.perform(ctx, task, link, w.readOrElse(cancel))
	if err != nil {
		if stream.Context().Err() == nil && task.GetStep() == peerv1.BackupStep_BACKUP_STEP_WRITE {
			w.failed.Add(1)
		}
		return cmp.Or(context.Cause(ctx), err)
	}
	w.written.Add(result.Written)
	return link.sendResult(result)
}

// readOrElse returns a Reader that gives its task up if a page takes too long. A read from a disk cannot be
// interrupted, but the reports end, so the coordinator does not wait for it forever.
func (w *Worker) readOrElse(giveUp context.CancelCauseFunc) Reader {
	return func(ctx context.Context, cut []byte, of *adminv1.CutShard, after []byte) (*adminv1.ReadCutResponse, error) {
		hung := time.AfterFunc(pageTimeout, func() { giveUp(errReadHangs) })
		defer hung.Stop()
		return w.o.Read(ctx, cut, of, after)
	}
}

// perform occupies the node until ctx ends, and not until a read that hangs has returned.
func (w *Worker) perform(ctx context.Context, task *peerv1.BackupTask, link *uplink, read Reader) (outcome, error) {
	arrived := time.Now()
	select {
	case w.running <- struct{}{}:
		context.AfterFunc(ctx, func() { <-w.running })
	case <-ctx.Done():
		return outcome{}, ctx.Err()
	}
	task.YieldUs -= time.Since(arrived).Microseconds()
	to, err := w.o.Open(ctx, task, link.permit)
	if err != nil {
		return outcome{}, err
	}
	progress := func(bytes int) {
		link.unreported.Add(int64(bytes))
		w.read.Add(int64(bytes))
	}
	return (&execution{task: task, to: to, read: read, ask: link.ask, progress: progress, rest: w.o.Rest}).run(ctx)
}

// uplink is a task's connection to its coordinator. Only one goroutine may ask questions.
type uplink struct {
	stream     peerv1.BackupTasks_RunBackupTaskServer
	clock      clock.Clock
	sending    chan struct{} // full during a send, which may block
	unreported atomic.Int64  // bytes read
	expires    time.Duration // the coordinator's lease, by Clock.Boot, which also counts a suspension
}

func (l *uplink) send(report *peerv1.RunBackupTaskResponse) error {
	l.sending <- struct{}{}
	defer func() { <-l.sending }()
	report.ReadBytes = l.unreported.Swap(0)
	return l.stream.Send(report)
}

// keepReporting lets the coordinator tell a slow location from a node that hangs.
func (l *uplink) keepReporting(ctx context.Context) {
	for clock.Sleep(ctx, reportEvery) == nil {
		if l.send(&peerv1.RunBackupTaskResponse{}) != nil {
			return // the task learns of it from its context
		}
	}
}

// ask counts the lease in the answer from before the question, so a delayed answer cannot extend it.
func (l *uplink) ask(_ context.Context, question *peerv1.BackupQuestion) (*peerv1.BackupAnswer, error) {
	asked := l.clock.Boot()
	if err := l.send(&peerv1.RunBackupTaskResponse{Question: question}); err != nil {
		return nil, err
	}
	reply, err := l.stream.Recv()
	if err != nil {
		return nil, err
	}
	l.expires = asked + time.Duration(reply.GetAnswer().GetLeaseUs())*time.Microsecond
	return reply.GetAnswer(), nil
}

// permit returns nil only while the coordinator is known to have its lease (BS1).
func (l *uplink) permit(ctx context.Context) error {
	for ctx.Err() == nil && l.clock.Boot() >= l.expires {
		if _, err := l.ask(ctx, &peerv1.BackupQuestion{}); err != nil {
			return err
		}
	}
	return ctx.Err()
}

func (l *uplink) sendResult(result outcome) error {
	encoded, err := json.Marshal(result)
	if err != nil {
		return err
	}
	for piece := range slices.Chunk(encoded, resultPiece) {
		if err := l.send(&peerv1.RunBackupTaskResponse{Result: piece}); err != nil {
			return err
		}
	}
	return nil
}
