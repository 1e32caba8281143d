package node

import (
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/cluster/gossip"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/node/auth"
	"github.com/ringfort/ringfort/node/backup/backupjob"
	"github.com/ringfort/ringfort/node/peers"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// Deps is the world as the node sees it. All are required unless a default is
// named.
type Deps struct {
	FS     vfs.FS
	Clock  clock.Clock
	Random io.Reader
	// Listen opens the gRPC listener.
	Listen func(address string) (net.Listener, error)
	// Dial opens raw connections to other nodes.
	Dial peers.Dialer
	// Resolver looks up the name that others are told; nil: nobody does.
	Resolver gossip.Resolver
	// StartGossip begins to gossip.
	StartGossip func(gossip.Options) (Gossip, error)
	// Fatal is told that the node must not go on (rule P10). In production it
	// ends the process; in tests it marks the node dead.
	Fatal func(error)
	// Logger; nil discards.
	Logger *slog.Logger
	// LogLevel is what Logger's handler asks; it can be changed while the node runs.
	// Nil: it cannot.
	LogLevel *slog.LevelVar
	// Audit gets who was refused, and what administrators do; nil: nobody does.
	Audit *auth.AuditLog
	// Version is this build's, for status.
	Version string
	// NewestLevel is the highest level that this node says it knows; 0: that of the build.
	// Tests make older nodes with it.
	NewestLevel int
	// OpenFiles is how many files and connections the process may have open; 0 is no
	// limit.
	OpenFiles uint64
	// Memory is how many bytes the process may use; 0 is no limit.
	Memory uint64
	// CPUQuota returns how many cores the process's container may keep busy now. If it is nil or
	// returns 0, there is no limit.
	CPUQuota func() float64
	// Usage returns the CPU time and the resident memory of the process; nil if they are unknown.
	Usage func() (cpu time.Duration, memory uint64)
	// Backups gives access to backup locations. Without it, the node cannot run a schedule.
	Backups backupjob.Environment
	// Intercept injects faults between nodes; nil in production.
	Intercept transport.Intercept
	// Faults answers /faults on the admin listener; nil: nothing is there.
	Faults http.Handler
	// Failpoints let a test crash the node between steps. Nil in production.
	Failpoints *failpoint.Set
	// AddressLookup, if not nil, is given the function that finds a node's gRPC address,
	// before anything is dialled. For fault injection.
	AddressLookup func(find func(shardmap.NodeID) (address string, known bool))
	// TuneStore changes the store's options before it opens, for tests and
	// measurements; nil leaves them.
	TuneStore func(*raftstore.Options)
}

func (d *Deps) validate() error {
	var problems []error
	for what, missing := range map[string]bool{
		"FS": d.FS == nil, "Clock": d.Clock == nil, "Random": d.Random == nil, "Listen": d.Listen == nil,
		"Dial": d.Dial == nil, "StartGossip": d.StartGossip == nil, "Fatal": d.Fatal == nil,
	} {
		if missing {
			problems = append(problems, kverr.New(kverr.Invalid, "node: Deps.%s is required", what))
		}
	}
	return errors.Join(problems...)
}

// Gossip is what the node needs of gossip; *gossip.Gossip and the in-memory one
// of node/nodetest are such.
type Gossip interface {
	// Members are the live nodes of the own cluster and of none.
	Members() []gossip.Member
	// Answered is when a member has last answered a probe over UDP.
	Answered() time.Time
	// Changed delivers a notice after Members changed; it has one reader.
	Changed() <-chan struct{}
	// Join contacts gossip addresses and returns how many answered.
	Join(addresses []string) (int, error)
	// Address is where others gossip to this node.
	Address() string
	SetCluster(id string) error
	SetEpoch(epoch uint64)
	// SetKeys changes what gossip is encrypted with.
	SetKeys(keys [][]byte) error
	// Leave tells the others that this node stops, for at most the timeout; Close follows.
	Leave(timeout time.Duration) error
	Close() error
}

// HungDisk reports whether the reason that Deps.Fatal is told is a disk that hangs
// (rule D1), as against one that fails.
func HungDisk(reason error) bool {
	var hung *raftstore.HungDiskError
	return errors.As(reason, &hung)
}
