package keepalive

import (
	"context"
	"sync/atomic"

	"google.golang.org/grpc"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/lease/ephemeral"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/kvop"
	"github.com/ringfort/ringfort/shardmap"
)

// maxListBytes is about the size of the longest list of keys in one response.
const maxListBytes = 1 << 20

// Service implements kv.v1.Ephemeral. Its calls wait only if they are relayed, and are not subject to the
// limit of concurrent calls: an overloaded node must not take live owners for dead.
type Service struct {
	kvv1.UnimplementedEphemeralServer
	Registry *ephemeral.Registry
	// User returns the user for whom a call acts, or refuses the call. onBehalfOf is the user that the
	// request names, if any. Nil means that there are no users.
	User func(ctx context.Context, onBehalfOf string) (string, error)
	// Locate returns the record of the shard that owns a slot. Nil means that shards never move.
	Locate func(shardmap.Slot) (shardmap.Record, bool)
	// Peer returns the connection to another node. Nil means that nothing is relayed.
	Peer func(context.Context, shardmap.NodeID) (*grpc.ClientConn, error)

	relays atomic.Int32 // in progress
}

// KeepAlive implements kvv1.EphemeralServer.
func (s *Service) KeepAlive(ctx context.Context, r *kvv1.KeepAliveRequest) (*kvv1.KeepAliveResponse, error) {
	owner, err := s.owner(ctx, r.GetOwner(), r.GetUser())
	if err != nil {
		return nil, err
	}
	records, err := s.changedRecords(r.GetSlots(), r.GetMemberEpochs())
	if err != nil {
		return nil, err
	}
	if r.GetRelayTo() != "" && s.Peer != nil {
		return s.relay(ctx, r)
	}
	summary := s.Registry.KeepAlive(owner)
	response := &kvv1.KeepAliveResponse{Keys: uint64(summary.Keys), Digest: summary.Digest, Records: records}
	for _, arc := range summary.Slots {
		if arc != shardmap.SystemArc {
			response.Slots = append(response.Slots, &kvv1.Arc{From: uint32(arc.From), To: uint32(arc.To)})
		}
	}
	return response, nil
}

// maxRelays bounds the keep-alives that wait for another node.
const maxRelays = 1024

// relay passes a keep-alive on to a node that its client cannot reach.
func (s *Service) relay(ctx context.Context, r *kvv1.KeepAliveRequest) (*kvv1.KeepAliveResponse, error) {
	user, err := s.user(ctx, r.Owner, r.User)
	if err != nil {
		return nil, err
	}
	defer s.relays.Add(-1)
	if s.relays.Add(1) > maxRelays {
		return nil, kverr.New(kverr.Overloaded, "this node is relaying %d keep-alives already; use another node", maxRelays)
	}
	ctx, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()
	var response *kvv1.KeepAliveResponse
	conn, err := s.Peer(ctx, shardmap.NodeID(r.RelayTo))
	if err == nil {
		response, err = kvv1.NewEphemeralClient(conn).KeepAlive(ctx, &kvv1.KeepAliveRequest{Owner: r.Owner, User: user, Slots: r.Slots, MemberEpochs: r.MemberEpochs})
	}
	if err != nil { // even a denial may concern this node instead of the user
		return nil, kverr.New(kverr.Unavailable, "could not relay the keep-alive: %v", err)
	}
	return response, nil
}

// changedRecords tells an owner where its shards have moved, so that its keep-alives follow them (EK7).
func (s *Service) changedRecords(slots, memberEpochs []uint32) (records []*kvv1.ShardRecord, err error) {
	if len(slots) != len(memberEpochs) || len(slots) > shardmap.Slots {
		return nil, kverr.New(kverr.Invalid, "the keep-alive has %d slots and %d member epochs; the numbers must be equal and at most %d",
			len(slots), len(memberEpochs), shardmap.Slots)
	}
	told := make(map[shardmap.ShardID]bool)
	for i, slot := range slots {
		if s.Locate == nil || slot >= shardmap.Slots {
			continue
		}
		if rec, ok := s.Locate(shardmap.Slot(slot)); ok && uint32(rec.MemberEpoch) != memberEpochs[i] && !told[rec.Shard] {
			records, told[rec.Shard] = append(records, wire.RecordToProto(rec)), true
		}
	}
	return records, nil
}

// ListOwned implements kvv1.EphemeralServer.
func (s *Service) ListOwned(ctx context.Context, r *kvv1.ListOwnedRequest) (*kvv1.ListOwnedResponse, error) {
	owner, err := s.owner(ctx, r.GetOwner(), r.GetUser())
	if err != nil {
		return nil, err
	}
	keys, more := s.Registry.Keys(owner, maxListBytes)
	response, db := &kvv1.ListOwnedResponse{More: more}, database.From(ctx)
	for _, stored := range keys {
		if key, ok := db.Load(stored); ok {
			response.Keys = append(response.Keys, key)
		}
	}
	return response, nil
}

func (s *Service) owner(ctx context.Context, id []byte, onBehalfOf string) (state.KeyOwner, error) {
	user, err := s.user(ctx, id, onBehalfOf)
	if err != nil {
		return state.KeyOwner{}, err
	}
	return state.KeyOwner{User: state.OwnerOf(user), ID: [16]byte(id)}, nil
}

// user checks a call, and returns the user to whom its owner belongs.
func (s *Service) user(ctx context.Context, id []byte, onBehalfOf string) (string, error) {
	if err := kvop.CheckOwner(id); err != nil || s.User == nil {
		return "", err
	}
	return s.User(ctx, onBehalfOf)
}
