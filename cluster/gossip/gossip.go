package gossip

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/shardmap"
)

// label keeps other users of memberlist on the same network apart.
const label = "ringfort"

// Options configure a Gossip.
type Options struct {
	// Listen is the host:port to bind, TCP and UDP; port 0 picks a free one. A host
	// name must mean an address of this machine; no host means all of them.
	Listen string
	// Advertise is the host:port others reach it at; empty means Listen, or this
	// machine's private address where that is all of them. A host name is resolved once,
	// at the start.
	Advertise string
	// Resolver looks up host names; nil is the system's.
	Resolver Resolver
	// Self is what the node says about itself. Self.Gossip is ignored.
	Self shardmap.Node
	// Cluster is the cluster the node belongs to; empty for none yet.
	Cluster string
	// Run must rise with every start of the node's process (its wall clock will
	// do: a lower one is only shadowed until the old run is known to be dead).
	Run uint64
	// Seeds returns gossip addresses worth joining. It is called at the start and
	// every Timing.Rejoin by one goroutine; it may block until ctx ends.
	Seeds func(ctx context.Context) []string
	// Logger; nil discards.
	Logger *slog.Logger
	// Keys encrypt gossip: the first one what is sent, all what comes; none: it is not
	// encrypted. PlainToo sends it plain and takes both, while a cluster changes to keys.
	Keys     [][]byte
	PlainToo bool
	Timing   Timing
	// Filter injects faults. Nil in production.
	Filter Filter
}

// Timing holds the protocol's periods; zero fields take the default.
type Timing struct {
	Probe        time.Duration // one member is probed per period; default 1 s
	ProbeTimeout time.Duration // default 500 ms
	Spread       time.Duration // broadcasts leave once per period; default 200 ms
	PushPull     time.Duration // whole state exchanged with one member; default 30 s
	Rejoin       time.Duration // seeds are joined again; default 10 s
	Dial         time.Duration // bound on one TCP exchange; default 2 s
}

func (t Timing) withDefaults() Timing {
	return Timing{
		Probe: cmp.Or(t.Probe, time.Second), ProbeTimeout: cmp.Or(t.ProbeTimeout, 500*time.Millisecond),
		Spread: cmp.Or(t.Spread, 200*time.Millisecond), PushPull: cmp.Or(t.PushPull, 30*time.Second),
		Rejoin: cmp.Or(t.Rejoin, 10*time.Second), Dial: cmp.Or(t.Dial, 2*time.Second),
	}
}

// reclaimAfter lets a name that died be taken over from another address. Our
// names are new with every run, so this matters only when the clock that
// numbers runs stood still.
const reclaimAfter = 10 * time.Second

// Gossip is a running member. Safe for concurrent use.
type Gossip struct {
	members *memberTable
	del     *delegate
	list    *memberlist.Memberlist
	keys    *memberlist.Keyring
	address string
	options Options
	logger  *slog.Logger

	reannounce chan struct{}   // metadata changed; one pending notice
	lifetime   context.Context // ends with stop; bounds the look-ups of Join
	stop       context.CancelFunc
	done       chan struct{} // closed when the worker returned
	stopOnce   sync.Once

	mu   sync.Mutex
	self meta
}

// Start binds the address, begins to gossip and joins the seeds in the
// background. An address in use is reported as an error wrapping
// syscall.EADDRINUSE.
func Start(o Options) (*Gossip, error) {
	o.Timing = o.Timing.withDefaults()
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Resolver == nil {
		o.Resolver = net.DefaultResolver
	}
	self := meta{
		node: o.Self.ID, run: o.Run, cluster: o.Cluster,
		name: o.Self.Name, address: o.Self.Address, zone: o.Self.Zone,
	}
	if err := self.validate(); err != nil {
		return nil, kverr.New(kverr.Invalid, "gossip: %w", err)
	}
	ctx, stop := context.WithCancel(context.Background())
	config, err := o.memberlistConfig(ctx)
	if err != nil {
		stop()
		return nil, err
	}
	g := &Gossip{
		members:    newMemberTable(o.Cluster),
		keys:       config.Keyring,
		options:    o,
		logger:     o.Logger,
		reannounce: make(chan struct{}, 1),
		lifetime:   ctx,
		stop:       stop,
		done:       make(chan struct{}),
		self:       self,
	}
	g.del = &delegate{
		members: g.members,
		queue:   &memberlist.TransmitLimitedQueue{NumNodes: g.members.size, RetransmitMult: config.RetransmitMult},
		self:    g.selfMeta,
		logger:  o.Logger,
	}
	config.Name = fmt.Sprintf("%s-%016x", self.node, self.run)
	config.Delegate, config.Events, config.Alive, config.Ping = g.del, g.del, g.del, g.del
	if g.list, err = memberlist.Create(config); err != nil {
		stop()
		return nil, fmt.Errorf("gossip: %w", errors.Join(err, config.Transport.Shutdown()))
	}
	g.address = g.list.LocalNode().Address()
	go g.work(ctx)
	return g, nil
}

func (o *Options) memberlistConfig(ctx context.Context) (*memberlist.Config, error) {
	config := memberlist.DefaultLANConfig()
	config.Label = label
	config.Logger = newLogger(o.Logger)
	config.ProbeInterval, config.ProbeTimeout = o.Timing.Probe, o.Timing.ProbeTimeout
	config.GossipInterval, config.PushPullInterval = o.Timing.Spread, o.Timing.PushPull
	config.TCPTimeout = o.Timing.Dial
	config.DeadNodeReclaimTime = reclaimAfter
	// Packets are tiny: compressing them only burns time.
	config.EnableCompression = false
	var err error
	if config.Keyring, err = memberlist.NewKeyring(nil, nil); err != nil {
		return nil, err
	}
	if err := setKeys(config.Keyring, o.Keys); err != nil {
		return nil, err
	}
	config.GossipVerifyIncoming, config.GossipVerifyOutgoing = !o.PlainToo, !o.PlainToo
	transport, err := o.listen(ctx, config)
	if err != nil {
		return nil, err
	}
	config.Transport = transport
	if o.Filter != nil {
		config.Transport = newFilteredTransport(transport, o.Filter)
	}
	return config, nil
}

// SetKeys changes the keys. The others have to know the first one already.
func (g *Gossip) SetKeys(keys [][]byte) error { return setKeys(g.keys, keys) }

// setKeys puts keys onto a ring in their order, and takes all others off. Memberlist reads the
// ring's slice while it changes, unless what is taken off is the last of it.
func setKeys(ring *memberlist.Keyring, keys [][]byte) error {
	if len(keys) == 0 {
		return nil // encryption is not turned off: the others would not hear this node
	}
	for _, key := range keys {
		if err := ring.AddKey(key); err != nil {
			return kverr.New(kverr.Invalid, "gossip key: %w", err)
		}
	}
	unwanted := func(key []byte) bool {
		return !slices.ContainsFunc(keys, func(k []byte) bool { return bytes.Equal(k, key) })
	}
	if slices.ContainsFunc(ring.GetKeys(), unwanted) {
		for _, key := range slices.Backward(keys[1:]) {
			if err := ring.UseKey(key); err != nil {
				return err
			}
		}
	}
	if err := ring.UseKey(keys[0]); err != nil {
		return err
	}
	for _, key := range slices.Backward(ring.GetKeys()) {
		if unwanted(key) {
			if err := ring.RemoveKey(key); err != nil {
				return err
			}
		}
	}
	return nil
}

// Members returns the live nodes of our cluster and of none, the own node among
// them, by node id.
func (g *Gossip) Members() []Member { return g.members.list() }

// Changed delivers one notice for any number of changes of Members since the
// last one was taken. It has one reader.
func (g *Gossip) Changed() <-chan struct{} { return g.members.changed }

// Answered returns when a member has last answered a probe over UDP, or the zero time.
func (g *Gossip) Answered() time.Time {
	at, _ := g.del.answered.Load().(time.Time)
	return at
}

// Address is the host:port that others are told to gossip to.
func (g *Gossip) Address() string { return g.address }

// SetEpoch tells the others how new a map this node holds. Lower values than
// before are ignored. It does not block.
func (g *Gossip) SetEpoch(epoch uint64) {
	g.del.learn(epochReport{node: g.selfMeta().node, epoch: epoch})
}

// SetCluster tells the others that this node now belongs to a cluster, and
// hides the nodes of every other. It does not block.
func (g *Gossip) SetCluster(id string) error {
	g.mu.Lock()
	changed := g.self
	changed.cluster = id
	if err := changed.validate(); err != nil {
		g.mu.Unlock()
		return kverr.New(kverr.Invalid, "gossip: %w", err)
	}
	g.self = changed
	g.mu.Unlock()
	g.members.setCluster(id)
	wake.Up(g.reannounce)
	return nil
}

func (g *Gossip) selfMeta() meta {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.self
}

// Join contacts addresses and returns how many answered. It blocks for up to
// Timing.Dial each, and while their names are looked up.
func (g *Gossip) Join(addresses []string) (answered int, err error) {
	var faults []error
	for _, address := range addresses {
		at, err := resolve(g.lifetime, g.options.Resolver, address)
		if err == nil {
			_, err = g.list.Join([]string{at.String()})
		}
		if err != nil {
			faults = append(faults, fmt.Errorf("join %s: %w", address, err))
			continue
		}
		answered++
	}
	return answered, errors.Join(faults...)
}

// Leave tells the others that the node goes on purpose and waits until one of
// them has been told, or for the timeout. Call Close afterwards.
func (g *Gossip) Leave(timeout time.Duration) error {
	// The worker must be gone first: announcing metadata after a leave may block
	// for ever inside memberlist.
	g.stopWorker()
	if err := g.list.Leave(timeout); err != nil {
		return fmt.Errorf("gossip: %w", err)
	}
	return nil
}

// Close stops gossiping and frees the address. Without Leave before it the
// others see a crash. It may be called twice.
func (g *Gossip) Close() error {
	g.stopWorker()
	if err := g.list.Shutdown(); err != nil {
		return fmt.Errorf("gossip: %w", err)
	}
	return nil
}

func (g *Gossip) stopWorker() {
	g.stopOnce.Do(g.stop)
	<-g.done
}

// rejoinAtMost bounds the seeds contacted in one round, each of which may block
// for Timing.Dial. One that answers tells of all others.
const rejoinAtMost = 3

// work joins seeds and announces changed metadata: the two calls into
// memberlist that block.
func (g *Gossip) work(ctx context.Context) {
	defer close(g.done)
	rejoin := time.NewTimer(0)
	defer rejoin.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-g.reannounce:
			// A timeout of 0 would wait for ever. A miss is repaired by the next
			// exchange of whole states, which carries the metadata too.
			if err := g.list.UpdateNode(g.options.Timing.Dial); err != nil {
				g.logger.Debug("gossip: failed to announce changed metadata", "error", err)
			}
		case <-rejoin.C:
			alone := g.joinSeeds(ctx)
			rejoin.Reset(g.rejoinDelay(alone))
		}
	}
}

// rejoinDelay is jittered so that nodes started together do not call together.
// A node that sees nobody else asks ten times as often.
func (g *Gossip) rejoinDelay(alone bool) time.Duration {
	d := g.options.Timing.Rejoin
	if alone {
		d /= 10
	}
	return d/2 + rand.N(d)
}

// joinSeeds contacts seeds that are not members yet and reports whether the node is
// still alone.
func (g *Gossip) joinSeeds(ctx context.Context) (alone bool) {
	if g.options.Seeds != nil {
		g.joinSome(ctx, g.options.Seeds(ctx))
	}
	return g.members.size() < 2
}

func (g *Gossip) joinSome(ctx context.Context, seeds []string) {
	known := map[string]bool{g.Address(): true}
	for _, m := range g.members.list() {
		known[m.Gossip] = true
	}
	rand.Shuffle(len(seeds), func(i, j int) { seeds[i], seeds[j] = seeds[j], seeds[i] })
	left := rejoinAtMost
	for _, seed := range seeds {
		if ctx.Err() != nil || left == 0 {
			return
		}
		at, err := resolve(ctx, g.options.Resolver, seed)
		if err != nil {
			g.logger.Debug("gossip: failed to resolve a seed address", "seed", seed, "error", err)
			continue
		}
		address := at.String()
		if known[address] {
			continue
		}
		known[address] = true
		left--
		if _, err := g.list.Join([]string{address}); err != nil {
			g.logger.Debug("gossip: failed to join a seed", "seed", seed, "error", err)
		}
	}
}
