package replicas

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/node/data/leadersearch"
	"github.com/ringfort/ringfort/node/nodetest/fixture"
	"github.com/ringfort/ringfort/shardmap"
)

// member answers every change of members with err, or else with rec.
type member struct {
	peerv1.UnimplementedPeerServer
	rec shardmap.Record
	err error
}

func (m member) ChangeMembers(context.Context, *peerv1.ChangeMembersRequest) (*peerv1.ChangeMembersResponse, error) {
	return &peerv1.ChangeMembersResponse{Record: wire.RecordToProto(m.rec)}, m.err
}

func TestTheClientAsksMembersUntilTheLeaderAnswersOrRefuses(t *testing.T) {
	before, after := fixture.Shard(2, shardmap.Arc{To: 100}, 1), fixture.Shard(2, shardmap.Arc{To: 100}, 2)
	follower := member{err: kverr.New(kverr.NotLeader, "a follower")}
	for name, c := range map[string]struct {
		members map[int]any
		epoch   uint64
		err     error
	}{
		"the last one leads": {map[int]any{2: follower, 3: member{rec: after}}, 2, nil},
		"the leader refuses": {map[int]any{2: member{err: kverr.New(kverr.Conflict, "stale")}, 3: member{rec: after}}, 1, kverr.Conflict},
		"nobody leads":       {map[int]any{2: follower, 3: follower}, 1, context.DeadlineExceeded},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			leaders := leadersearch.NewTracker(leadersearch.Options{})
			defer leaders.Close()
			client := Client{Dir: fixture.Dir(t), Pool: fixture.Peers(t, c.members), Leaders: leaders}
			rec, _, err := client.ChangeMembers(ctx, before, &peerv1.ChangeMembersRequest{})
			if rec.MemberEpoch != c.epoch || !errors.Is(err, c.err) {
				t.Errorf("%s: got epoch %d and %v, want %d and %v", name, rec.MemberEpoch, err, c.epoch, c.err)
			}
		})
	}
}
