package executor

import (
	"context"
	"testing"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// decliningLeader serves reads only in a call of their own. Node 3 does that at once.
type decliningLeader struct{ slowLeader }

func (decliningLeader) ForwardBatch(context.Context, shardmap.NodeID, []*kvv1.Operation) ([]*kvv1.Answer, *kvv1.LeaderHint, error) {
	return nil, nil, kverr.New(kverr.TooLarge, "expensive")
}

func (l decliningLeader) ForwardAlone(ctx context.Context, node shardmap.NodeID, ops []*kvv1.Operation) ([]*kvv1.Answer, *kvv1.LeaderHint, error) {
	if node == nodeID(3) && ctx.Err() == nil {
		l.delay = 0
	}
	return l.slowLeader.ForwardBatch(ctx, node, ops)
}

func TestOnlyAnExpensiveReadGetsMoreTime(t *testing.T) {
	const never = time.Hour
	for name, row := range map[string]struct {
		peers            Peers
		election, within time.Duration
		want             kverr.Kind
	}{
		"slow":                 {decliningLeader{slowLeader{delay: 8 * time.Second}}, never, 16 * time.Second, applied},
		"silent":               {slowLeader{delay: never}, never, Timeout, kverr.Unavailable},
		"silent in the middle": {decliningLeader{slowLeader{delay: never}}, never, expensiveTimeout + Timeout, kverr.Unavailable},
		"replaced":             {decliningLeader{slowLeader{delay: never}}, 6 * time.Second, 6 * time.Second, applied},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				defer time.AfterFunc(row.election, func() { w.leaders.Learn(shardmap.LeaderHint{Shard: lower.Shard, Term: 2, Node: nodeID(3)}) }).Stop()
				w.script(kinds(kverr.NotLeader))
				w.batchLen, w.executor.opts.Peers = 1, row.peers
				began := time.Now()
				if row.want == applied {
					w.want(gets(a, a), Mode{}, applied, applied)
				} else {
					w.want(gets(a), Mode{}, row.want)
				}
				if took := time.Since(began); took > row.within {
					t.Errorf("it took %v, want at most %v", took, row.within)
				}
			})
		})
	}
}

func TestPopsAreNotRetriedOnceTheirRepliesFillTheMemory(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		pops := operations(kvv1.OperationKind_OPERATION_KIND_COLLECTION, []string{a, a})
		for _, op := range pops {
			op.Value = collection.NewCommand("lpop").Encode()
		}
		w.serve = func(at attempt) ([]*kvv1.Answer, error) {
			answers := at.answer(applied, kverr.Overloaded) // an entry has room for few large replies
			answers[0].Value = make([]byte, 1<<20)
			return answers, nil
		}
		w.memory.Adjust(int(w.memory.Limit()) / 4 * 3)
		w.want(pops, Mode{Memory: w.memory.NewWorkAccount()}, applied, kverr.Overloaded)
	})
}
