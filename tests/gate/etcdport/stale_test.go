package etcdport

import (
	"slices"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/collectionclient"
	"github.com/ringfort/ringfort/internal/feature"
	"github.com/ringfort/ringfort/internal/mvcc"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

// This file tests how clients tell a stale member. Patroni refuses every response with a lower term than it
// has seen, unless that is 0. A term that falls for good would therefore lock it out.

// staleness is longer than a serializable read may be behind.
const staleness = 1100 * time.Millisecond

var serializableK = &pb.RangeRequest{Key: []byte("k"), Serializable: true}

// putTerm returns the term of a put, which it repeats through an election.
func (c caller) putTerm(t *testing.T, value string) (term uint64) {
	nodetest.Await(t, "a put", func() bool {
		res, err := c.Put(t.Context(), &pb.PutRequest{Key: []byte("k"), Value: []byte(value)})
		term = res.GetHeader().GetRaftTerm()
		return err == nil
	})
	return term
}

func (c caller) status(t *testing.T) *pb.StatusResponse {
	return must(pb.NewMaintenanceClient(c.conn).Status(t.Context(), new(pb.StatusRequest)))
}

func (c caller) members(t *testing.T) *pb.MemberListResponse {
	return must(pb.NewClusterClient(c.conn).MemberList(t.Context(), new(pb.MemberListRequest)))
}

func cutOffFirst(c *nodetest.Cluster) {
	nodetest.EachLink(c.Servers[:1], c.Servers[1:], c.Network.CutBoth)
}

func TestNS6_ALeaderThatIsCutOffShowsAnOlderTerm(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 1}, func(t *testing.T, c *nodetest.Cluster) {
		c.LeadBy(t, 2, c.Servers[0])
		stale := newCaller(t, c, 0)
		old := stale.putTerm(t, "old primary")
		must(stale.Range(t.Context(), serializableK))
		cutOffFirst(c)
		seen := newCaller(t, c, 1).putTerm(t, "new primary")
		if res, err := stale.Range(t.Context(), serializableK); err == nil && (res.Header.RaftTerm == 0 || res.Header.RaftTerm >= seen) {
			t.Errorf("after the term %d, Patroni would accept %v", seen, res)
		}
		time.Sleep(time.Minute)
		if got := stale.status(t); got.RaftTerm != old || got.Header.RaftTerm != old || old >= seen {
			t.Errorf("the term went from %d to %d, and the stale member has the status %v", old, seen, got)
		}
	})
}

func TestASerializableReadNeedsALeaderAfterASecond(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 1}, func(t *testing.T, c *nodetest.Cluster) {
		c.LeadBy(t, 2, c.Servers[1])
		follower, leader := newCaller(t, c, 0), newCaller(t, c, 1)
		leader.put(t, "k", "old primary")
		must(follower.Range(t.Context(), serializableK))
		cutOffFirst(c)
		must(follower.Range(t.Context(), serializableK)) // it is local
		leader.put(t, "k", "new primary")
		time.Sleep(staleness)
		if res, err := follower.Range(t.Context(), serializableK); err == nil {
			t.Errorf("a range gets %v", res)
		}
		txn := &pb.TxnRequest{Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestRange{RequestRange: serializableK}}}}
		if res, err := follower.Txn(t.Context(), txn); err == nil {
			t.Errorf("a transaction gets %v", res)
		}
	})
}

func TestASerializableReadPassesAReplicaThatIsBehind(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 1}, func(t *testing.T, c *nodetest.Cluster) {
		c.LeadBy(t, 2, c.Servers[1])
		follower, leader := newCaller(t, c, 0), newCaller(t, c, 1)
		leader.put(t, "k", "old primary")
		must(follower.Range(t.Context(), keyK))
		c.Servers[0].HangApplyOf(2)
		defer c.Servers[0].Unhang()
		written := leader.put(t, "k", "new primary")
		time.Sleep(staleness)
		if got := must(follower.Range(t.Context(), serializableK)); got.Header.Revision != written {
			t.Errorf("after revision %d, the follower shows %v", written, got)
		}
	})
}

func TestNS6_EachKindOfResponseHasTheCurrentTerm(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 4, Shards: 1}, func(t *testing.T, c *nodetest.Cluster) {
		ctx := t.Context()
		with, without := c.Holders(2)
		callerOf := func(s *nodetest.Server) caller { return newCaller(t, c, slices.Index(c.Servers, s)) }
		writer := callerOf(with[0])
		must(pb.NewLeaseClient(writer.conn).LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: 7, TTL: 86400}))
		var last uint64
		for i, call := range []func(caller) *pb.ResponseHeader{
			func(c caller) *pb.ResponseHeader { return must(c.Range(ctx, serializableK)).Header },
			func(c caller) *pb.ResponseHeader { return c.status(t).Header },
			func(c caller) *pb.ResponseHeader { return c.members(t).Header },
			func(c caller) *pb.ResponseHeader {
				return must(pb.NewAuthClient(c.conn).AuthStatus(ctx, new(pb.AuthStatusRequest))).Header
			},
			func(c caller) *pb.ResponseHeader {
				return must(pb.NewLeaseClient(c.conn).LeaseTimeToLive(ctx, &pb.LeaseTimeToLiveRequest{ID: 7})).Header
			},
			func(c caller) *pb.ResponseHeader {
				stream := must(pb.NewWatchClient(c.conn).Watch(ctx))
				create := &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: []byte("k")}}
				if err := stream.Send(&pb.WatchRequest{RequestUnion: create}); err != nil {
					t.Fatal(err)
				}
				return must(stream.Recv()).Header
			},
		} {
			c.LeadBy(t, 2, with[i%2])
			term := writer.putTerm(t, "v")
			if again := writer.putTerm(t, "v"); term <= last || again != term {
				t.Errorf("after the term %d, two writes of a new leader have %d and %d", last, term, again)
			}
			last = term
			time.Sleep(staleness)
			for _, s := range []*nodetest.Server{with[2], without[0]} {
				if got := call(callerOf(s)).RaftTerm; got != term {
					t.Errorf("call %d on %s shows the term %d instead of %d", i, s.Name, got, term)
				}
			}
		}
	})
}

func TestNS6_TheTermNeverFalls(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 4, Shards: 1}, func(t *testing.T, c *nodetest.Cluster) {
		user, kv := newCaller(t, c, 0), storedKeysClient(t, c)
		seen := user.putTerm(t, "v")
		saved := storedPage(t, kv)
		// after asks the shard, since the node would hide a fall until it restarts.
		after := func(event string) {
			t.Helper()
			n := c.Servers[1].Namespace(t, "default")
			if got := uint64(n.Must(&mvcc.Range{Span: mvcc.Everything}).Term); got < seen {
				t.Errorf("after %s, a read has the term %d, and a client has seen %d", event, got, seen)
			}
			if got := uint64(n.Must(&mvcc.Put{Key: []byte("k")}).Term); got < seen {
				t.Errorf("after %s, a write has the term %d, and a client has seen %d", event, got, seen)
			}
			seen = user.status(t).RaftTerm
		}
		must(c.Split(t, &adminv1.SplitShardRequest{Shard: 2, At: uint32(shardmap.SlotOf([]byte(storedDefault)))}))
		after("a split")
		must(c.Merge(t, &adminv1.MergeShardRequest{Shard: 2}))
		after("a merge")
		with, without := c.Holders(2)
		must(c.Move(t, 2, with[0], without[0]))
		c.LeadBy(t, 2, without[0])
		after("a move")

		must(collectionclient.Run(t.Context(), kv, storedDefault, saved.Command()))
		time.Sleep(time.Millisecond)
		if got := newCaller(t, c, 2).members(t).Header.RaftTerm; got != 0 && got < seen {
			t.Errorf("before a restored namespace serves, it shows the term %d, and a client has seen %d", got, seen)
		}
		after("a restore")

		must(kv.Delete(t.Context(), storedDefault))
		time.Sleep(staleness)
		if got := user.members(t).Header.RaftTerm; got != 0 {
			t.Errorf("a removed namespace has the term %d", got)
		}
		c.Servers[1].Namespace(t, "default").Must(&mvcc.Create{})
		after("a new creation")
	})
}

func TestNS6_TheTermIsOneUntilTheUpgradeIsFinished(t *testing.T) {
	level := feature.NamespaceTerms.Level - 1
	withCluster(t, nodetest.Options{Shards: 1, NewestLevel: func(int) int { return level }}, func(t *testing.T, c *nodetest.Cluster) {
		newCaller(t, c, 0).putTerm(t, "v")
		level = shardmap.NewestLevel
		for i, s := range c.Servers {
			nodetest.StopNodes(t, s)
			nodetest.StartNodes(t, s)
			c.AwaitServed(t)
			c.LeadBy(t, 2, s)
			if got := newCaller(t, c, i).putTerm(t, "v"); got != 1 {
				t.Errorf("%s shows the term %d, which a rollback would lower", s.Name, got)
			}
		}
		must(c.FinishUpgrade(t))
		user := newCaller(t, c, 0)
		nodetest.Await(t, "a higher term", func() bool { return user.putTerm(t, "v") > 1 })
		time.Sleep(10 * time.Second)
		cutOffFirst(c)
		user.wantAllAddresses(t)
	})
}

func (c caller) wantAllAddresses(t *testing.T) {
	t.Helper()
	members := c.members(t).Members
	lacksAddress := func(m *pb.Member) bool { return !slices.Equal(m.ClientURLs, []string{"http://" + addressOf(m.Name)}) }
	if len(members) != 3 || slices.ContainsFunc(members, lacksAddress) {
		t.Errorf("the members are %v", members)
	}
}

func TestAMemberThatIsCutOffListsTheAddressesOfAll(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 1}, func(t *testing.T, c *nodetest.Cluster) {
		time.Sleep(10 * time.Second)
		cutOffFirst(c)
		newCaller(t, c, 0).wantAllAddresses(t)
		newCaller(t, c, 1).wantAllAddresses(t)
		nodetest.StopNodes(t, c.Servers[0])
		nodetest.StartNodes(t, c.Servers[0])
		newCaller(t, c, 0).wantAllAddresses(t)
	})
}
