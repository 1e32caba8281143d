package local

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/ringfort/ringfort/internal/atomicfile"
	"github.com/ringfort/ringfort/internal/backoff"
	"github.com/ringfort/ringfort/internal/bounded"
	"github.com/ringfort/ringfort/internal/platform"
)

// stateFormat is the number of cluster.json's format.
const stateFormat = 1

// state is what cluster.json holds.
type state struct {
	Format    int          `json:"format"`
	ClusterID string       `json:"cluster_id,omitempty"` // empty until formed
	Shards    int          `json:"shards,omitempty"`     // as asked for at first
	Factor    int          `json:"replication_factor,omitempty"`
	Binary    string       `json:"binary,omitempty"` // if a caller named one
	NodeFlags []string     `json:"node_flags,omitempty"`
	Nodes     []*nodeState `json:"nodes"`

	// changed: this caller has changed the binary or the flags.
	changed bool
}

// nodeState is one node as it was last started.
type nodeState struct {
	Name      string    `json:"name"`
	Listen    string    `json:"listen"`
	Gossip    string    `json:"gossip_listen"`
	Admin     string    `json:"admin_address,omitempty"` // as the node said after its start
	Process   process   `json:"process"`
	StartedAt time.Time `json:"started_at,omitzero"`
	// LogOffset is where the log of its latest process begins.
	LogOffset int64 `json:"log_offset,omitempty"`
	// Stopped tells a node that was stopped on purpose from one that died.
	Stopped bool `json:"stopped,omitempty"`
	// The addresses of the client ports are empty if the node was started without them.
	HTTP          string `json:"http_address,omitempty"`
	Redis         string `json:"redis_address,omitempty"`
	RedisCluster  string `json:"redis_cluster_address,omitempty"`
	RedisSentinel string `json:"redis_sentinel_address,omitempty"`
	Etcd          string `json:"etcd_address,omitempty"`
}

func (c *Cluster) statePath() string { return filepath.Join(c.dir, "cluster.json") }

// load reads cluster.json.
func (c *Cluster) load() (*state, error) {
	raw, err := bounded.ReadFile(c.statePath(), bounded.Small)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%w in %s", ErrNoCluster, c.dir)
	}
	if err != nil {
		return nil, err
	}
	st, err := decodeState(raw)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", c.statePath(), err)
	}
	return st, nil
}

func decodeState(raw []byte) (*state, error) {
	var st state
	if err := json.Unmarshal(raw, &st); err != nil {
		return nil, fmt.Errorf("damaged: %w", err)
	}
	if st.Format != stateFormat {
		return nil, fmt.Errorf("%w %d (this program knows %d)", ErrFormat, st.Format, stateFormat)
	}
	for i, n := range st.Nodes {
		if n == nil || n.Name != nodeName(i) {
			return nil, fmt.Errorf("damaged: node %d is not %s", i+1, nodeName(i))
		}
	}
	return &st, nil
}

// save replaces cluster.json whole or not at all (LO2). The caller holds the
// directory's lock, so the temporary name is its own.
func (c *Cluster) save(st *state) error {
	st.Format = stateFormat
	raw, err := json.MarshalIndent(st, "", "  ")
	if err != nil {
		return err
	}
	return atomicfile.Write(c.statePath(), append(raw, '\n'), 0o644)
}

func nodeName(i int) string { return fmt.Sprintf("n%d", i+1) }

func (st *state) node(name string) *nodeState {
	for _, n := range st.Nodes {
		if n.Name == name {
			return n
		}
	}
	return nil
}

func (st *state) endpoints() []string {
	addrs := make([]string, len(st.Nodes))
	for i, n := range st.Nodes {
		addrs[i] = n.Listen
	}
	return addrs
}

func (st *state) names() []string {
	names := make([]string, len(st.Nodes))
	for i, n := range st.Nodes {
		names[i] = n.Name
	}
	return names
}

// seeds are the addresses a node joins by: all others, in any state, since a
// node keeps trying and all of them may be starting at the same time.
func (st *state) seeds(self *nodeState) string {
	var addrs []string
	for _, n := range st.Nodes {
		if n != self {
			addrs = append(addrs, n.Listen)
		}
	}
	return strings.Join(addrs, ",")
}

// lockFile takes an exclusive flock on path, waiting for its holder as long as
// ctx allows. The kernel drops it when the holder dies, so no lock goes stale.
func lockFile(ctx context.Context, path string) (unlock func(), err error) {
	err = poll(ctx, func() (done bool, err error) {
		unlock, err = tryLock(path)
		return unlock != nil, err
	})
	if err != nil && ctx.Err() != nil {
		err = fmt.Errorf("waiting for %s, which another process holds: %w", path, err)
	}
	return unlock, err
}

// tryLock returns nil, nil when somebody else holds the lock.
func tryLock(path string) (unlock func(), err error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		return nil, err
	}
	err = platform.TryLock(f)
	if err == nil && stillAt(f, path) {
		return func() { f.Close() }, nil
	}
	f.Close()
	if err == nil || errors.Is(err, platform.ErrLocked) {
		return nil, nil
	}
	return nil, fmt.Errorf("lock %s: %w", path, err)
}

// stillAt reports whether path still leads to f: its former holder may have
// removed it with the whole directory, and a lock on the removed file would
// exclude nobody.
func stillAt(f *os.File, path string) bool {
	mine, err := f.Stat()
	if err != nil {
		return false
	}
	there, err := os.Stat(path)
	return err == nil && os.SameFile(mine, there)
}

// lock excludes other callers that start or stop nodes of this directory.
func (c *Cluster) lock(ctx context.Context) (unlock func(), err error) {
	return lockFile(ctx, filepath.Join(c.dir, "lock"))
}

var pollBackoff = backoff.Policy{First: 5 * time.Millisecond, Longest: 200 * time.Millisecond}

// poll calls check until it says done, returns an error, or ctx ends, with
// growing pauses between calls.
func poll(ctx context.Context, check func() (done bool, err error)) error {
	for failures := 1; ; failures++ {
		done, err := check()
		if done || err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(pollBackoff.Pause(failures)):
		}
	}
}
