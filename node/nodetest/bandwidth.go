package nodetest

import (
	"context"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/ringfort/ringfort/cluster/backup/locations"
)

// frameBytes is how much a connection sends before the other connections of its process get a turn.
const frameBytes = 16 << 10

// wireQueue is one direction of a process's network interface.
type wireQueue struct {
	mu     sync.Mutex
	idleAt time.Time
}

// add queues a transmission, and returns how long it takes to finish.
func (q *wireQueue) add(duration time.Duration) time.Duration {
	q.mu.Lock()
	defer q.mu.Unlock()
	wait := max(0, time.Until(q.idleAt)) + duration
	q.idleAt = time.Now().Add(wait)
	return wait
}

// networkInterface is shared by all connections of a process.
type networkInterface struct{ out, in wireQueue }

func (n *Network) interfaceOf(process int) *networkInterface {
	found, _ := n.interfaces.LoadOrStore(process, new(networkInterface))
	return found.(*networkInterface)
}

// occupy waits until some bytes have passed through all the queues. It reports false if done closes first.
func (n *Network) occupy(done <-chan struct{}, bytes int, queues ...*wireQueue) bool {
	for left := bytes; left > 0 && n.bandwidth > 0; left -= frameBytes {
		duration := time.Duration(min(left, frameBytes)) * time.Second / time.Duration(n.bandwidth)
		var wait time.Duration
		for _, q := range queues {
			wait = max(wait, q.add(duration))
		}
		select {
		case <-time.After(wait):
		case <-done:
			return false
		}
	}
	return true
}

// limited is the dialing end of a connection whose bytes count against the bandwidth of both ends.
type limited struct {
	net.Conn
	network      *Network
	local, other *networkInterface
	closed       chan struct{}
	once         sync.Once
}

func (n *Network) withBandwidth(raw net.Conn, l link) net.Conn {
	if n.bandwidth == 0 {
		return raw
	}
	return &limited{Conn: raw, network: n, local: n.interfaceOf(l.from), other: n.interfaceOf(l.to), closed: make(chan struct{})}
}

func (l *limited) Write(p []byte) (written int, _ error) {
	for frame := range slices.Chunk(p, frameBytes) {
		if !l.network.occupy(l.closed, len(frame), &l.local.out, &l.other.in) {
			return written, errGone
		}
		n, err := l.Conn.Write(frame)
		written += n
		if err != nil {
			return written, err
		}
	}
	return written, nil
}

func (l *limited) Read(p []byte) (int, error) {
	n, err := l.Conn.Read(p)
	if !l.network.occupy(l.closed, n, &l.other.out, &l.local.in) {
		return 0, errGone
	}
	return n, err
}

func (l *limited) Close() error {
	l.once.Do(func() { close(l.closed) })
	return l.Conn.Close()
}

// Process is a client with a network interface of its own, as on a machine of its own.
type Process struct {
	// Index is below Outside. The methods of Network take it in place of a node's number.
	Index   int
	network *Network
}

// NewProcess returns a client that shares its bandwidth with no other.
func (c *Cluster) NewProcess() Process {
	return Process{Index: Outside - int(c.Network.processes.Add(1)), network: c.Network}
}

// Dial is Cluster.Dial for this process.
func (p Process) Dial(ctx context.Context, address string) (net.Conn, error) {
	return p.network.dialer(p.Index)(ctx, address)
}

// Location is Network.Location for this process.
func (p Process) Location(storage locations.Storage) locations.Storage {
	return p.network.Location(p.Index, storage)
}

// Location returns a backup location as a node or a client reaches it. The contents of objects count against
// the bandwidth of that process. The location itself has no limit, and listings are free.
func (n *Network) Location(process int, storage locations.Storage) locations.Storage {
	if n.bandwidth == 0 {
		return storage
	}
	return remoteLocation{storage, n, n.interfaceOf(process)}
}

type remoteLocation struct {
	locations.Storage
	network *Network
	through *networkInterface
}

func (r remoteLocation) Get(ctx context.Context, name string) ([]byte, error) {
	data, err := r.Storage.Get(ctx, name)
	if !r.network.occupy(ctx.Done(), len(data), &r.through.in) {
		return nil, ctx.Err()
	}
	return data, err
}

func (r remoteLocation) Put(ctx context.Context, name string, data []byte) error {
	if !r.network.occupy(ctx.Done(), len(data), &r.through.out) {
		return ctx.Err()
	}
	return r.Storage.Put(ctx, name, data)
}

// PutNew implements backup.ExclusivePutter.
func (r remoteLocation) PutNew(ctx context.Context, name string, data []byte) error {
	if !r.network.occupy(ctx.Done(), len(data), &r.through.out) {
		return ctx.Err()
	}
	return locations.PutNew(ctx, r.Storage, name, data)
}

// NamesAfter implements backup.NameLister.
func (r remoteLocation) NamesAfter(ctx context.Context, prefix, after string) ([]string, error) {
	return locations.NamesAfter(ctx, r.Storage, prefix, after)
}
