package gossip

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"log"
	"log/slog"
	"maps"
	"net"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/shardmap"
)

// The table of members, and memberlist's callbacks that fill it.

// MaxMembers bounds the member table: further nodes are not admitted.
const MaxMembers = 1024

// Member is a live node as gossip sees it.
type Member struct {
	shardmap.Node
	Cluster string // empty: belongs to no cluster yet
	Epoch   uint64 // of a map that it has held; usually outdated, except for the highest one
	Run     uint64 // rises with every start of the node's process
}

// memberTable is what memberlist's callbacks maintain and everybody else reads.
type memberTable struct {
	changed chan struct{} // one pending notice: readers look at the table, not at events

	mu      sync.Mutex
	cluster string            // our own
	members map[string]Member // live ones, by memberlist name; Epoch unused
	epochs  map[shardmap.NodeID]uint64
}

func newMemberTable(cluster string) *memberTable {
	return &memberTable{
		changed: make(chan struct{}, 1),
		cluster: cluster,
		members: make(map[string]Member),
		epochs:  make(map[shardmap.NodeID]uint64),
	}
}

// touch never blocks: a notice already pending covers this change too.
func (t *memberTable) touch() {
	wake.Up(t.changed)
}

// admits reports whether a member of the named cluster may enter under name.
func (t *memberTable) admits(name, cluster string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if foreign(t.cluster, cluster) {
		return false
	}
	_, known := t.members[name]
	return known || len(t.members) < MaxMembers
}

func (t *memberTable) put(name string, m Member) {
	t.mu.Lock()
	t.members[name] = m
	t.mu.Unlock()
	t.touch()
}

func (t *memberTable) remove(name string) {
	t.mu.Lock()
	m, known := t.members[name]
	delete(t.members, name)
	if known && !t.hasNodeLocked(m.ID) {
		delete(t.epochs, m.ID)
	}
	t.mu.Unlock()
	if known {
		t.touch()
	}
}

func (t *memberTable) setCluster(cluster string) {
	t.mu.Lock()
	t.cluster = cluster
	t.mu.Unlock()
	t.touch()
}

// learn takes in reports, and returns whether they have raised the highest epoch. Reports about
// unknown nodes are dropped, which bounds the table; the next probe brings them again.
func (t *memberTable) learn(reports ...epochReport) (raised bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, r := range reports {
		if r.epoch > t.epochs[r.node] && t.hasNodeLocked(r.node) {
			raised = raised || r.epoch > t.highestLocked("").epoch
			t.epochs[r.node] = r.epoch
			t.touch()
		}
	}
	return raised
}

// highest returns the highest epoch of any member and a holder of it, which is the preferred node if
// possible. The epoch is 0 if none is known.
func (t *memberTable) highest(preferred shardmap.NodeID) epochReport {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.highestLocked(preferred)
}

func (t *memberTable) highestLocked(preferred shardmap.NodeID) epochReport {
	best := epochReport{node: preferred, epoch: t.epochs[preferred]}
	for node, epoch := range t.epochs {
		if epoch > best.epoch {
			best = epochReport{node: node, epoch: epoch}
		}
	}
	return best
}

func (t *memberTable) hasNodeLocked(id shardmap.NodeID) bool {
	for _, m := range t.members {
		if m.ID == id {
			return true
		}
	}
	return false
}

func (t *memberTable) report(id shardmap.NodeID) epochReport {
	t.mu.Lock()
	defer t.mu.Unlock()
	return epochReport{node: id, epoch: t.epochs[id]}
}

func (t *memberTable) size() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.members)
}

// list returns the newest run of every live node of our cluster or of none, by
// node id.
func (t *memberTable) list() []Member {
	t.mu.Lock()
	newest := make(map[shardmap.NodeID]Member, len(t.members))
	for _, m := range t.members {
		// G-CLUSTER: a node may have joined another cluster since it was admitted.
		if foreign(t.cluster, m.Cluster) {
			continue
		}
		if held, ok := newest[m.ID]; !ok || m.Run > held.Run {
			m.Epoch = t.epochs[m.ID]
			newest[m.ID] = m
		}
	}
	t.mu.Unlock()
	return slices.SortedFunc(maps.Values(newest), func(a, b Member) int { return cmp.Compare(a.ID, b.ID) })
}

// foreign reports whether two nodes belong to different clusters. A node of no
// cluster yet is foreign to nobody.
func foreign(a, b string) bool { return a != "" && b != "" && a != b }

// delegate answers memberlist's callbacks. Event and alive callbacks come under
// its node lock, NotifyMsg in its packet loop: none of them may block or call
// back.
type delegate struct {
	members *memberTable
	queue   *memberlist.TransmitLimitedQueue
	self    func() meta
	logger  *slog.Logger

	answered atomic.Value // a time.Time; see Gossip.Answered
}

var (
	_ memberlist.Delegate      = (*delegate)(nil)
	_ memberlist.EventDelegate = (*delegate)(nil)
	_ memberlist.AliveDelegate = (*delegate)(nil)
	_ memberlist.PingDelegate  = (*delegate)(nil)
)

// NodeMeta implements memberlist.Delegate.
func (d *delegate) NodeMeta(int) []byte { return d.self().encode() }

// NotifyMsg implements memberlist.Delegate: somebody's epoch reports.
func (d *delegate) NotifyMsg(b []byte) {
	reports, err := decodeReports(b)
	if err != nil {
		d.logger.Debug("gossip: dropped a message", "error", err)
		return
	}
	d.learn(reports...)
}

// learn passes an epoch on only if it is the highest so far (G-EPOCH).
func (d *delegate) learn(reports ...epochReport) {
	if d.members.learn(reports...) {
		d.queue.QueueBroadcast(&epochBroadcast{d})
	}
}

// highest encodes the highest epoch. It names this node as soon as that holds the map, so that
// the nodes do not all fetch it from the first holder.
func (d *delegate) highest() []byte { return encodeReports(d.members.highest(d.self().node)) }

// GetBroadcasts implements memberlist.Delegate.
func (d *delegate) GetBroadcasts(overhead, limit int) [][]byte {
	return d.queue.GetBroadcasts(overhead, limit)
}

// LocalState implements memberlist.Delegate: the highest epoch, for anti-entropy.
func (d *delegate) LocalState(bool) []byte { return d.highest() }

// MergeRemoteState implements memberlist.Delegate.
func (d *delegate) MergeRemoteState(b []byte, _ bool) { d.NotifyMsg(b) }

// AckPayload implements memberlist.PingDelegate: a probe's answer has room for
// the own epoch, which then reaches each prober within a probe interval.
func (d *delegate) AckPayload() []byte { return encodeReports(d.members.report(d.self().node)) }

// NotifyPingComplete implements memberlist.PingDelegate.
func (d *delegate) NotifyPingComplete(_ *memberlist.Node, _ time.Duration, payload []byte) {
	d.answered.Store(time.Now())
	if len(payload) > 0 {
		d.NotifyMsg(payload)
	}
}

// NotifyAlive implements memberlist.AliveDelegate: G-CLUSTER. Refusing here
// keeps foreign nodes out of memberlist's own table too, so that they are not
// passed on.
func (d *delegate) NotifyAlive(n *memberlist.Node) error {
	m, err := decodeMeta(n.Meta)
	if err != nil {
		return err
	}
	if !d.members.admits(n.Name, m.cluster) {
		// It may have been admitted before it joined the other cluster.
		d.members.remove(n.Name)
		return fmt.Errorf("node %s (%s) belongs to cluster %q, or there are too many members", m.node.Short(), m.address, m.cluster)
	}
	return nil
}

// NotifyJoin implements memberlist.EventDelegate.
func (d *delegate) NotifyJoin(n *memberlist.Node) {
	m, err := decodeMeta(n.Meta)
	if err != nil {
		d.logger.Warn("gossip: ignored a member", "member", n.Name, "error", err)
		return
	}
	d.members.put(n.Name, Member{
		Node: shardmap.Node{
			ID: m.node, Name: m.name, Address: m.address, Zone: m.zone,
			Gossip: net.JoinHostPort(n.Addr.String(), strconv.Itoa(int(n.Port))),
		},
		Cluster: m.cluster,
		Run:     m.run,
	})
}

// NotifyUpdate implements memberlist.EventDelegate.
func (d *delegate) NotifyUpdate(n *memberlist.Node) { d.NotifyJoin(n) }

// NotifyLeave implements memberlist.EventDelegate.
func (d *delegate) NotifyLeave(n *memberlist.Node) { d.members.remove(n.Name) }

// epochBroadcast carries the highest epoch at the time of each transmission. A new one replaces the
// queued one, which restarts the count of transmissions.
type epochBroadcast struct{ from *delegate }

var _ memberlist.NamedBroadcast = (*epochBroadcast)(nil)

// Name implements memberlist.NamedBroadcast.
func (b *epochBroadcast) Name() string { return "epoch" }

// Invalidates implements memberlist.Broadcast.
func (b *epochBroadcast) Invalidates(memberlist.Broadcast) bool { return true }

// Message implements memberlist.Broadcast. Its length is constant, as the queue requires.
func (b *epochBroadcast) Message() []byte { return b.from.highest() }

// Finished implements memberlist.Broadcast.
func (b *epochBroadcast) Finished() {}

// newLogger turns memberlist's "[LEVEL] memberlist: …" lines into slog records.
// All but its errors are for debugging: refuting a suspicion, refusing a node of another
// cluster or a ping for a former run is a warning to memberlist and normal here.
func newLogger(logger *slog.Logger) *log.Logger {
	return log.New(&logWriter{logger: logger}, "", 0)
}

// logWriter is written to by one goroutine at a time: log.Logger has a lock.
type logWriter struct {
	logger *slog.Logger
	// keysToldAt is when it was logged that somebody uses other keys: each packet says so.
	keysToldAt time.Time
}

// keysInterval is how often that is repeated.
const keysInterval = time.Minute

// foreignKey finds what memberlist says of packets that it cannot decrypt, or that are plain.
var foreignKey = regexp.MustCompile(`(?i)decrypt|encrypted`)

var logLevels = []struct {
	prefix []byte
	level  slog.Level
}{
	{[]byte("[ERR] "), slog.LevelWarn},
	{[]byte("[WARN] "), slog.LevelDebug},
	{[]byte("[INFO] "), slog.LevelDebug},
	{[]byte("[DEBUG] "), slog.LevelDebug},
}

// Write implements io.Writer; log.Logger calls it once per line.
func (w *logWriter) Write(line []byte) (int, error) {
	n := len(line)
	level := slog.LevelInfo
	for _, l := range logLevels {
		if rest, ok := bytes.CutPrefix(line, l.prefix); ok {
			level, line = l.level, rest
			break
		}
	}
	line = bytes.TrimPrefix(bytes.TrimSpace(line), []byte("memberlist: "))
	if foreignKey.Match(line) {
		if now := time.Now(); now.Sub(w.keysToldAt) >= keysInterval {
			w.keysToldAt = now
			w.logger.Warn("gossip: another node uses a different encryption key or none, so the nodes cannot communicate; compare gossip.key on both", "reason", string(line))
		}
		return n, nil
	}
	if w.logger.Enabled(context.Background(), level) {
		w.logger.Log(context.Background(), level, "gossip: "+string(line))
	}
	return n, nil
}
