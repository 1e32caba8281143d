package executor

import (
	"context"
	"testing"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

func TestARetryStaysWithANodeThatAnsweredAsTheLeader(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		for refusal, next := range map[kverr.Kind]string{
			kverr.Overloaded: "2", kverr.Deadline: "2", kverr.OutcomeUnknown: "2",
			kverr.NotLeader: "3", kverr.Unavailable: "3", kverr.Closed: "3", kverr.WrongShard: "3",
		} {
			w.script(kinds(kverr.NotLeader), kinds(refusal), kinds(kverr.NotLeader), kinds(applied))
			w.want(puts(a), Mode{}, applied)
			w.wantAttempts("1:{bar}a 2:{bar}a 1:{bar}a " + next + ":{bar}a")
		}
	})
}

// slowLeader applies every batch after a delay.
type slowLeader struct {
	Peers
	delay time.Duration
}

func (l slowLeader) ForwardBatch(ctx context.Context, _ shardmap.NodeID, ops []*kvv1.Operation) ([]*kvv1.Answer, *kvv1.LeaderHint, error) {
	select {
	case <-time.After(l.delay):
		return attempt{ops: ops}.answer(applied), nil, nil
	case <-ctx.Done():
		return nil, nil, ctx.Err()
	}
}

func TestAWriteGetsTheTimeThatSlowSyncsNeed(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.script(kinds(kverr.NotLeader))
		for sync, want := range map[time.Duration]kverr.Kind{
			time.Second: applied, 3 * time.Second: applied, time.Minute: kverr.OutcomeUnknown,
		} {
			w.executor.opts.SyncTime = func() time.Duration { return sync }
			w.executor.opts.Peers = slowLeader{delay: 5 * sync}
			w.want(puts(a), Mode{}, want)
		}
	})
}
