package keepalive

import (
	"context"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/fanout"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/data/leadersearch"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// peerTimeout is how long one unresponsive node can delay a call.
	peerTimeout = time.Second
	// deleteBatch is how many keys Release deletes at a time.
	deleteBatch = 512
	// Release tries again for about the time of an election.
	releaseFor   = 2 * time.Second
	releasePause = 200 * time.Millisecond
)

// Cluster acts on all nodes for an owner of the caller that a context names. It is safe for concurrent
// use.
type Cluster struct {
	Self  shardmap.NodeID
	Local *Service
	Map   func() *shardmap.Map
	// Peer returns the connection to another node.
	Peer    func(context.Context, shardmap.NodeID) (*grpc.ClientConn, error)
	Leaders *leadersearch.Tracker
	// Do runs operations as the caller, wherever their leaders are.
	Do func(context.Context, []*kvv1.Operation) []*kvv1.Answer
}

// Renewal is the result of [Cluster.Renew].
type Renewal struct {
	Keys int // that were renewed
	// Complete reports that one leader responded for every slot. Only then does a number of keys below
	// the expected one mean that some are lost.
	Complete bool
}

// Renew sends a keep-alive to every node.
func (c *Cluster) Renew(ctx context.Context, owner []byte) (Renewal, error) {
	user, err := c.admit(ctx, owner)
	if err != nil {
		return Renewal{}, err
	}
	local, err := c.Local.KeepAlive(ctx, &kvv1.KeepAliveRequest{Owner: owner})
	if err != nil {
		return Renewal{}, err
	}
	var r Renewal
	var slots []*kvv1.Arc
	for _, response := range append(askPeers(ctx, c, kvv1.EphemeralClient.KeepAlive, &kvv1.KeepAliveRequest{Owner: owner, User: user}), local) {
		r.Keys, slots = r.Keys+int(response.Keys), append(slots, response.Slots...)
	}
	r.Complete = coverAllSlotsOnce(slots)
	return r, nil
}

func coverAllSlotsOnce(arcs []*kvv1.Arc) bool {
	slices.SortFunc(arcs, func(a, b *kvv1.Arc) int { return int(a.From) - int(b.From) })
	next := uint32(0)
	for _, arc := range arcs {
		if arc.From != next {
			return false
		}
		next = arc.To
	}
	return next == uint32(shardmap.Slots)
}

// Release deletes the keys of an owner and returns their number. It succeeds only if the leaders of all
// shards then confirm that they have none.
func (c *Cluster) Release(ctx context.Context, owner []byte) (deleted int, err error) {
	for until := time.Now().Add(releaseFor); ; {
		n, err := c.deleteListed(ctx, owner)
		deleted += n
		if err != nil {
			return deleted, err
		}
		// Unlike a list, the response to a keep-alive says for which slots it is up to date.
		left, err := c.Renew(ctx, owner)
		if err != nil || left.Complete && left.Keys == 0 {
			return deleted, err
		}
		if time.Now().After(until) || clock.Sleep(ctx, releasePause) != nil {
			return deleted, kverr.New(kverr.Unavailable, "not every shard has confirmed that the owner has no keys left: see kvctl cluster status")
		}
	}
}

// deleteListed deletes the keys of which any reachable node knows.
func (c *Cluster) deleteListed(ctx context.Context, owner []byte) (deleted int, err error) {
	user, err := c.admit(ctx, owner)
	for more := true; more && err == nil; {
		var keys []string
		before := deleted
		keys, more, err = c.list(ctx, owner, user)
		for batch := range slices.Chunk(keys, deleteBatch) {
			n, err := c.delete(ctx, owner, batch)
			if deleted += n; err != nil {
				return deleted, err
			}
		}
		more = more && deleted > before // a replica that lags behind keeps listing what is gone
	}
	return deleted, err
}

// list returns some or all of an owner's stored keys, in all databases.
func (c *Cluster) list(ctx context.Context, owner []byte, user string) (keys []string, more bool, err error) {
	ctx = metadata.AppendToOutgoingContext(database.With(ctx, database.All), database.Header, database.All.String())
	local, err := c.Local.ListOwned(ctx, &kvv1.ListOwnedRequest{Owner: owner})
	if err != nil {
		return nil, false, err
	}
	for _, response := range append(askPeers(ctx, c, kvv1.EphemeralClient.ListOwned, &kvv1.ListOwnedRequest{Owner: owner, User: user}), local) {
		for _, key := range response.Keys {
			keys = append(keys, string(key))
		}
		more = more || response.More
	}
	slices.Sort(keys)
	return slices.Compact(keys), more, nil
}

func (c *Cluster) delete(ctx context.Context, owner []byte, keys []string) (deleted int, err error) {
	ops := make([]*kvv1.Operation, len(keys))
	for i, key := range keys {
		ops[i] = &kvv1.Operation{
			Kind: kvv1.OperationKind_OPERATION_KIND_DELETE, Key: []byte(key), Condition: kvv1.Condition_CONDITION_OWNED, Owner: owner,
		}
	}
	for _, a := range c.Do(ctx, ops) {
		switch {
		case a.Error == nil:
			deleted++
		case a.Error.Kind != kvv1.ErrorKind_ERROR_KIND_CONDITION_FAILED:
			err = wire.ErrorFromProto(a.Error)
		}
	}
	return deleted, err
}

// admit returns the caller's user, or why the call is refused.
func (c *Cluster) admit(ctx context.Context, owner []byte) (user string, err error) {
	if c.Map() == nil {
		return "", kverr.New(kverr.NotInitialized, "this node has not joined a cluster; use another node")
	}
	return c.Local.user(ctx, owner, "")
}

// askPeers calls all other nodes at once, and returns the responses that arrive in time.
func askPeers[Q, R any](ctx context.Context, c *Cluster,
	method func(kvv1.EphemeralClient, context.Context, *Q, ...grpc.CallOption) (*R, error), request *Q,
) []*R {
	ctx, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()
	mayLead := c.possibleLeaders()
	responses := fanout.Map(fanout.AtOnce, c.Map().Nodes(), func(node shardmap.Node) *R {
		if node.ID == c.Self {
			return nil
		}
		ctx, done := c.whileNeeded(ctx, node.ID, mayLead[node.ID])
		defer done()
		conn, err := c.Peer(ctx, node.ID)
		if err != nil {
			return nil
		}
		response, _ := method(kvv1.NewEphemeralClient(conn), ctx, request) // nil after an error
		return response
	})
	return slices.DeleteFunc(responses, func(r *R) bool { return r == nil })
}
