package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/ringfort/ringfort/cluster/gossip"
	"github.com/ringfort/ringfort/node/auth"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/config/settings"
	"github.com/ringfort/ringfort/node/data/forward"
	"github.com/ringfort/ringfort/node/membership"
	"github.com/ringfort/ringfort/node/membership/identity"
	"github.com/ringfort/ringfort/node/membership/migrate"
	"github.com/ringfort/ringfort/node/membership/replicas"
	"github.com/ringfort/ringfort/node/peers"
	"github.com/ringfort/ringfort/node/ports"
	"github.com/ringfort/ringfort/node/ports/wrongport"
	"github.com/ringfort/ringfort/raftstore/storage"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// start opens the components in the order of the package comment. If one fails, it closes the others.
func (n *Node) start(ctx context.Context) (err error) {
	defer func() {
		if err != nil {
			grace, cancel := context.WithTimeout(context.Background(), n.cfg.StopTimeout)
			defer cancel()
			err = errors.Join(err, n.closers.unwind(grace))
		}
	}()
	facts := startFacts{at: n.deps.Clock.Mono()}
	if err := n.openDir(ctx); err != nil {
		return err
	}
	facts.restarted = n.dir.ClusterID() != ""

	listener, err := n.deps.Listen(n.cfg.Listen)
	if err != nil {
		return fmt.Errorf("listen on %s: %w", n.cfg.Listen, config.ExplainListenError(err, "--listen"))
	}
	unservedListener := n.closers.push("listener", listener)
	n.identify(listener)
	_, maxClients := n.connectionBudget()
	listeners, err := ports.Listen(ports.ListenOptions{Self: n.self, Config: &n.cfg, MaxClients: maxClients, Listen: n.deps.Listen})
	if err != nil {
		return err
	}
	unservedPorts := n.closers.push("ports", listeners)
	if facts.adminAddr, err = n.openAdmin(listeners.Signpost()); err != nil {
		return err
	}

	n.openPool()
	// These two start after the store, but peers must reach this node until its replicas have stopped.
	peerSide, gossiping := n.closers.reserve("listener"), n.closers.reserve("gossip")
	n.openTransport()
	if err := n.openStore(ctx); err != nil {
		return err
	}
	seeds := membership.NewSeeds(n.cfg.Join, n.self.ID, n.pool, n.log)
	if err := n.openGossip(seeds); err != nil {
		return err
	}
	gossiping.close = n.closeGossip

	s := new(services)
	n.buildMembership(s, seeds, listeners.EtcdAddress())
	if err := n.buildPorts(s, listeners); err != nil {
		return err
	}
	n.buildControlPlane(s)
	if err := n.buildQuotas(s); err != nil {
		return err
	}
	n.servingView = n.newServingView()

	// Nothing fails from here on, and the servers close their own listeners.
	unservedListener.close, unservedPorts.close = nil, nil
	s.standby.LookForSuccessor(ctx)
	mux := n.openMux(listeners.Signpost().Listen(listener, "gRPC", wrongport.GRPC))
	n.buildStatus(s, mux, facts)
	servers := n.openServers(s, mux)
	peerSide.close = servers.closePeerSide
	n.ports.Serve(s.registerForConsole)
	n.startLoops(ctx, s)
	n.closers.pushFunc(servers.clients.Stop)
	n.closers.pushFunc(n.controller.Close) // the server and the loops wait for a merge

	n.log.Info("node started", "id", n.self.ID, "cluster", n.dir.ClusterID(), "phase", n.agent.Phase(),
		"address", n.self.Address, "gossip", n.self.Gossip, "admin", facts.adminAddr, "data_dir", n.cfg.DataDir)
	if n.agent.Phase() == membership.PhaseUninitialized {
		n.log.Info("this node has not joined a cluster yet; waiting to join one through --join, or for kvctl cluster init")
	}
	n.probes.Started(s.admin.Reporter)
	close(n.started)
	return nil
}

// startFacts is what the status reports about the start.
type startFacts struct {
	at        time.Duration // by Clock.Mono
	restarted bool          // the node was already a member of a cluster
	adminAddr string
}

// openDir locks the data directory and checks that it may be migrated, and is neither a copy nor rolled back.
func (n *Node) openDir(ctx context.Context) (err error) {
	if n.dir, err = identity.Open(n.deps.FS, n.cfg.DataDir, n.deps.Random, n.deps.Failpoints); err != nil {
		return err
	}
	n.closers.push("data directory", n.dir)
	dial := n.security.Dialer(n.deps.Dial)
	if err := migrate.CheckMembers(ctx, n.dir, dial, n.log); err != nil {
		return err
	}
	n.generations, err = membership.CheckData(ctx, membership.DataOptions{
		Config: &n.cfg, Dir: n.dir, Dial: dial, Now: n.now, OnStale: n.fail, Logger: n.log,
	})
	if err != nil {
		return err
	}
	n.closers.push("generation", n.generations)
	return nil
}

// identify sets who this node is and where it is reached, and loads what it has saved about its cluster.
func (n *Node) identify(listener net.Listener) {
	n.self = shardmap.Node{
		ID: n.dir.Identity().Node, Name: n.cfg.Name, Zone: n.cfg.Zone, Address: n.cfg.Advertise, Gossip: n.cfg.AdvertiseGossip,
	}
	if n.self.Address == "" {
		n.self.Address = listener.Addr().String() // the port may have been 0
	}
	n.table = auth.LoadTable(n.dir, n.guard)
	saved := n.maps.Load(n.dir)
	n.addresses.Set(peers.Map, saved.Nodes()) // the groups dial before the loops run
	n.addresses.Set(peers.Plan, membership.PlanNodes(n.dir.Plan()))
	n.settings = settings.NewLive(&n.cfg, n.maps.Map, n.log)
	n.local = replicas.NewLocal(n.self.ID, n.maps)
}

// openPool prepares the connections to other nodes. Nothing is dialed yet.
func (n *Node) openPool() {
	dial := n.security.Dialer(n.deps.Dial)
	n.pool = peers.NewPool(peers.Options{
		Addresses: n.addresses, Dial: dial, Extra: transport.DialOptions(), Verify: true, Refused: n.local.Refused,
	})
	n.closers.pushFunc(n.pool.Close)
	if n.deps.AddressLookup != nil {
		n.deps.AddressLookup(func(id shardmap.NodeID) (string, bool) {
			node, known := n.addresses.Find(id)
			return node.Address, known
		})
	}
	n.forwarder = forward.NewClient(n.dir, n.pool, dial)
	n.closers.pushFunc(n.forwarder.Close)
}

func (n *Node) openTransport() {
	n.network = transport.New(transport.Options{
		Self: n.self.ID, ClusterID: n.dir.WireClusterID, NewestLevel: n.deps.NewestLevel, Level: func() int { return n.maps.Map().Level() },
		Dial: n.pool.Conn, Failure: n.pool.Failure, Generations: n.generations, Logger: n.log,
		Echo: n.pool.TestEcho, Address: n.self.Address, Heard: n.addresses.Heard,
		MayCampaign: n.local.MayCampaign, Accepts: n.local.Accepts, MaxSnapshotsOut: storage.MaxSnapshots,
		HeartbeatTimeout: n.settings.Current().ElectionTimeout, Intercept: n.deps.Intercept,
	})
	n.closers.pushFunc(n.network.Close)
}

func (n *Node) openGossip(seeds *membership.Seeds) error {
	var keys [][]byte
	if n.security != nil {
		keys = n.security.Set().GossipKeys
	}
	var err error
	n.gossip, err = n.deps.StartGossip(gossip.Options{
		Keys: keys, PlainToo: n.cfg.CertsOptional,
		Listen: n.cfg.GossipListen, Advertise: n.cfg.AdvertiseGossip, Self: n.self, Cluster: n.dir.ClusterID(),
		Run: n.deps.Clock.WallMicros(), Logger: n.log,
		Seeds: func(context.Context) []string { return seeds.ForGossip(n.maps.Map()) },
	})
	if err != nil {
		return config.ExplainListenError(err, "--gossip-listen")
	}
	if n.self.Gossip == "" {
		n.self.Gossip = n.gossip.Address()
	}
	return nil
}
