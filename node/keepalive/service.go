package keepalive

import (
	"context"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/raftstore/ephemeral"
	"github.com/ringfort/ringfort/raftstore/kvop"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// maxListBytes is about the size of the longest list of keys in one response.
const maxListBytes = 1 << 20

// Service implements kv.v1.Ephemeral. Its calls never wait, so they are not subject to the limit of
// concurrent calls: an overloaded node must not take live owners for dead.
type Service struct {
	kvv1.UnimplementedEphemeralServer
	Registry *ephemeral.Registry
	// User returns the user for whom a call acts, or refuses the call. onBehalfOf is the user that the
	// request names, if any. Nil means that there are no users.
	User func(ctx context.Context, onBehalfOf string) (string, error)
}

// KeepAlive implements kvv1.EphemeralServer.
func (s *Service) KeepAlive(ctx context.Context, r *kvv1.KeepAliveRequest) (*kvv1.KeepAliveResponse, error) {
	owner, err := s.owner(ctx, r.GetOwner(), r.GetUser())
	if err != nil {
		return nil, err
	}
	summary := s.Registry.KeepAlive(owner)
	response := &kvv1.KeepAliveResponse{Keys: uint64(summary.Keys), Digest: summary.Digest}
	for _, arc := range summary.Slots {
		if arc != shardmap.SystemArc {
			response.Slots = append(response.Slots, &kvv1.Arc{From: uint32(arc.From), To: uint32(arc.To)})
		}
	}
	return response, nil
}

// ListOwned implements kvv1.EphemeralServer.
func (s *Service) ListOwned(ctx context.Context, r *kvv1.ListOwnedRequest) (*kvv1.ListOwnedResponse, error) {
	owner, err := s.owner(ctx, r.GetOwner(), r.GetUser())
	if err != nil {
		return nil, err
	}
	keys, more := s.Registry.Keys(owner, maxListBytes)
	return &kvv1.ListOwnedResponse{Keys: keys, More: more}, nil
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
