package userlimit

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/clientmem"
)

// Options configure a Registry.
type Options struct {
	Node   string                 // the node's name, for messages
	Now    func() time.Duration   // a monotonic clock
	Memory func() *clientmem.Pool // the node's pool, which is not needed before the first login
}

// Registry has the users of one node. It is safe for concurrent use.
type Registry struct {
	opts      Options
	serial    atomic.Uint64 // of connections
	draining  chan struct{}
	drainOnce sync.Once

	mu         sync.Mutex
	version    uint64
	configured map[string]*adminv1.UserLimits // has every user of the access table
	users      map[string]*User               // those who have logged in
}

// New returns a registry in which nobody has limits.
func New(opts Options) *Registry {
	return &Registry{opts: opts, draining: make(chan struct{}), users: make(map[string]*User)}
}

// Configure applies the limits of an access table, unless it has seen a newer one (UL4). It closes the
// newest connections of a user who now has too many.
func (r *Registry) Configure(table *adminv1.AccessTable, version uint64) {
	for _, c := range r.configure(table, version) {
		c.cut()
	}
}

func (r *Registry) configure(table *adminv1.AccessTable, version uint64) (excess []*Conn) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if version < r.version {
		return nil
	}
	r.version, r.configured = version, make(map[string]*adminv1.UserLimits)
	for _, user := range table.GetUsers() {
		r.configured[user.GetName()] = user.GetLimits()
	}
	for name, u := range r.users {
		to := r.configured[name]
		if proto.Equal(to, u.limits.Load().UserLimits) {
			continue
		}
		u.setLimits(to)
		if most := to.GetMaxConnections(); most != 0 && uint64(len(u.conns)) > most {
			byAge := slices.SortedFunc(maps.Keys(u.conns), func(a, b *Conn) int { return cmp.Compare(a.serial, b.serial) })
			excess = append(excess, byAge[most:]...)
		}
	}
	return excess
}

func (r *Registry) userLocked(name string) *User {
	u := r.users[name]
	if u == nil {
		u = &User{registry: r, name: name, conns: make(map[*Conn]struct{})}
		u.memory = r.opts.Memory().NewShare(u.refuseMemory)
		u.setLimits(r.configured[name])
		r.users[name] = u
	}
	return u
}

// Drain ends all delays, now and later, so that they do not hold up a node that stops.
func (r *Registry) Drain() { r.drainOnce.Do(func() { close(r.draining) }) }
