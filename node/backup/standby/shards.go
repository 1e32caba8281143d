package standby

import (
	"context"
	"errors"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/rangedelete"
	"github.com/ringfort/ringfort/node/data/leadersearch"
	"github.com/ringfort/ringfort/node/peers"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	shardsAtOnce = 64
	// retryFor is how long a request waits for a shard. It covers an election and an abandoned transaction.
	retryFor = 20 * time.Second
)

// shards reaches the leaders of the data shards.
type shards struct {
	current func() *shardmap.Map
	leaders *leadersearch.Tracker
	pool    *peers.Pool
}

// each calls do for the slots of each shard, which may be split or merged meanwhile. A failure keeps
// further calls from starting.
func (s shards) each(atOnce int, do func(shardmap.Arc) error) error {
	return s.eachIn(shardmap.Arc{To: shardmap.Slots}, atOnce, do)
}

func (s shards) eachIn(all shardmap.Arc, atOnce int, do func(shardmap.Arc) error) error {
	calls, failed := errgroup.WithContext(context.Background())
	calls.SetLimit(atOnce)
	for _, slots := range rangedelete.Divide(s.current(), all) {
		if failed.Err() == nil {
			calls.Go(func() error { return do(slots) })
		}
	}
	return calls.Wait()
}

func (s shards) switchAll(ctx context.Context, to state.SiteSwitch) error {
	return s.directAll(ctx, &peerv1.DirectRequest{SiteSwitch: to.AppendTo(nil)})
}

func (s shards) requireEmpty(ctx context.Context) error {
	return s.directAll(ctx, new(peerv1.DirectRequest))
}

// clear deletes all keys. It first ends the earlier rounds, so that a delayed batch cannot bring one back.
func (s shards) clear(ctx context.Context, round uint64) error {
	if err := s.replay(ctx, state.Round{Number: round, Previous: state.AnyRound}, shardsAtOnce, func(*sender) error { return nil }); err != nil {
		return err
	}
	return s.directAll(ctx, &peerv1.DirectRequest{ClearRound: round})
}

func (s shards) directAll(ctx context.Context, request *peerv1.DirectRequest) error {
	return s.directIn(ctx, shardmap.Arc{To: shardmap.Slots}, request)
}

func (s shards) directIn(ctx context.Context, slots shardmap.Arc, request *peerv1.DirectRequest) error {
	return s.eachIn(slots, shardsAtOnce, func(rest shardmap.Arc) error {
		request := proto.CloneOf(request)
		for rest.From < rest.To {
			request.Slot = uint32(rest.From)
			next, err := s.direct(ctx, request)
			if err != nil {
				return err
			}
			rest.From = next.Slot
		}
		return nil
	})
}

// direct is ask for a request whose response only says where the work continues.
func (s shards) direct(ctx context.Context, req *peerv1.DirectRequest) (state.ReplayPoint, error) {
	resp, err := s.ask(ctx, req)
	return state.ReplayPoint{Slot: shardmap.Slot(resp.GetSlot()), Ops: resp.GetOps()}, err
}

// largeResponse allows for the largest page of a request table.
var largeResponse = grpc.MaxCallRecvMsgSize(locations.MaxPackBytes)

// ask retries a request until the leader of its slot answers.
func (s shards) ask(ctx context.Context, req *peerv1.DirectRequest) (*peerv1.DirectResponse, error) {
	req.ClusterId = s.current().ClusterID()
	request := leadersearch.Request{Shard: leadersearch.OwnerOf(shardmap.Slot(req.Slot), s.current), Resend: true, RetryFor: retryFor}
	var resp *peerv1.DirectResponse
	var search leadersearch.Search
	err := s.leaders.Call(ctx, request, func(ctx context.Context, node shardmap.NodeID) (err error) {
		resp, err = peerv1.NewStandbyClient(s.pool.To(node, search.Timeout(time.Now()), wire.Unsent)).Direct(ctx, req, largeResponse)
		return err
	})
	if err != nil && !errors.Is(err, kverr.Conflict) {
		err = kverr.New(kverr.Unavailable, "shard %d is unavailable; see kvctl cluster status: %v", request.Shard().Shard, err)
	}
	return resp, err
}
