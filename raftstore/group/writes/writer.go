package writes

import (
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/raftstore/group/admission"
	"github.com/ringfort/ringfort/raftstore/group/applied"
	"github.com/ringfort/ringfort/raftstore/group/load"
	"github.com/ringfort/ringfort/raftstore/group/reads"
	"github.com/ringfort/ringfort/raftstore/group/role"
	"github.com/ringfort/ringfort/raftstore/storage"
	"github.com/ringfort/ringfort/raftstore/storage/logstore"
	"github.com/ringfort/ringfort/shardmap"
)

// Parts are the parts of a replica that its writes use. All are required.
type Parts struct {
	Applied   *applied.Replica
	Role      *role.Role
	Reads     *reads.Reader // for clock rounds, and to confirm a Hold
	Log       *logstore.Group
	Admission *admission.Replica
	Served    *load.Sampler
	Written   *load.Sampler
}

// Writer takes the writes of one replica. It is safe for concurrent use, but only one goroutine, the
// proposer, may call CommitFirstEntry and Run.
type Writer struct {
	shard     shardmap.ShardID
	shared    *Shared
	engine    *storage.Engine
	applied   *applied.Replica
	role      *role.Role
	reads     *reads.Reader
	log       *logstore.Group
	admission *admission.Replica
	served    *load.Sampler
	written   *load.Sampler
	closing   <-chan struct{}

	queue     *writeQueue
	proposals *Proposals
	holds     chan *Hold
	scanTime  atomic.Uint64 // see RaiseScanTime
}

// New returns a writer that refuses writes until Open is called.
func New(s *Shared, p Parts) *Writer {
	w := &Writer{
		shard: p.Applied.Shard(), shared: s, engine: s.Engine, applied: p.Applied, role: p.Role, reads: p.Reads,
		log: p.Log, admission: p.Admission, served: p.Served, written: p.Written, closing: p.Applied.Closing(),
		queue: newWriteQueue(&p.Admission.Writes), holds: make(chan *Hold),
	}
	w.proposals = newProposalTable(w.releaseProposal)
	return w
}

// Proposals returns the entries in flight.
func (w *Writer) Proposals() *Proposals { return w.proposals }

// Open lets writes into the queue, unless the leadership has ended.
func (w *Writer) Open(t *role.Leadership) { w.queue.open(func() bool { return w.role.IsCurrent(t) }) }

// Close refuses the queued writes, and new ones until the next Open.
func (w *Writer) Close(why error) { w.queue.close(why) }

// Deposed closes the queue of a leadership that has ended. The log then has a short time to show what
// became of the writes in flight.
func (w *Writer) Deposed(t *role.Leadership) {
	w.queue.close(w.role.NotServing())
	w.proposals.deposed(t.Term, time.Now().Add(deposedGrace))
}

// Sweep answers the writes whose deadline has passed.
func (w *Writer) Sweep(now time.Time) {
	w.queue.expire(now, w.errLate)
	w.proposals.NoteCommitted(w.role.Raft().CommitIndex())
	w.proposals.Expire(now)
}
