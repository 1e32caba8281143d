package faultinject

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/testing/faults"
	"github.com/ringfort/ringfort/shardmap"
)

// direction is one of a connection, as seen from this node.
type direction int

const (
	out direction = iota
	in
)

// link is the faults of what leads to one address.
type link = setting[faults.Link]

func held(f faults.Link, d direction) bool {
	if d == out {
		return f.HoldOut
	}
	return f.HoldIn
}

// links are all of them, by canonical address. A link once made stays: its address is
// a peer's, or one that a set of faults named.
type links struct {
	mu sync.Mutex
	by map[string]*link
}

func (ls *links) at(address string) *link {
	address = faults.Canonical(address)
	ls.mu.Lock()
	defer ls.mu.Unlock()
	l := ls.by[address]
	if l == nil {
		l = new(link)
		ls.by[address] = l
	}
	return l
}

// set gives every link its faults, and those that are not named none.
func (ls *links) set(all map[string]faults.Link) {
	canonical := make(map[string]faults.Link, len(all))
	for address, f := range all {
		canonical[faults.Canonical(address)] = f
		ls.at(address)
	}
	ls.mu.Lock()
	defer ls.mu.Unlock()
	for address, l := range ls.by {
		l.set(canonical[address])
	}
}

// Dial is a dialer whose connections get the faults of their links.
func (i *Injector) Dial(next func(context.Context, string) (net.Conn, error)) func(context.Context, string) (net.Conn, error) {
	return func(ctx context.Context, address string) (net.Conn, error) {
		l := i.links.at(address)
		if err := i.passDial(ctx, l); err != nil {
			return nil, fmt.Errorf("dial %s: %w", address, err)
		}
		raw, err := next(ctx, address)
		if err != nil {
			return nil, err
		}
		c := newConn(i, l, faults.Canonical(address), raw)
		if !i.admit(c) {
			return nil, errors.Join(fmt.Errorf("dial %s: %w", address, net.ErrClosed), raw.Close())
		}
		return c, nil
	}
}

// passDial lets a new connection wait while packets of either direction are held:
// without both no handshake gets through.
func (i *Injector) passDial(ctx context.Context, l *link) error {
	counted := false
	for {
		f, changed := l.now()
		if !f.HoldOut && !f.HoldIn {
			return sleep(ctx, 2*time.Duration(f.DelayMS)*time.Millisecond)
		}
		if !counted {
			counted = true
			i.injected.dialsHeld.Add(1)
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func sleep(ctx context.Context, d time.Duration) error {
	if d <= 0 {
		return nil
	}
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Datagram reports whether one may pass to or from an address; if not it is lost.
func (i *Injector) Datagram(address string, outgoing bool) bool {
	d := in
	if outgoing {
		d = out
	}
	f, _ := i.links.at(address).now()
	if !held(f, d) {
		return true
	}
	i.injected.datagramsDropped.Add(1)
	return false
}

// intercept drops, repeats and delays messages between replicas; see node.Deps.
func (i *Injector) intercept(to shardmap.NodeID, m *peerv1.Message, send func(*peerv1.Message)) {
	find := i.find.Load()
	if find == nil {
		send(m)
		return
	}
	address, known := (*find)(to)
	if !known {
		send(m)
		return
	}
	f, _ := i.links.at(address).now()
	if f.DropPercent+f.DuplicatePercent+f.LatePercent == 0 {
		send(m)
		return
	}
	switch draw := i.percent(); {
	case draw < f.DropPercent:
		i.injected.messagesDropped.Add(1)
	case draw < f.DropPercent+f.DuplicatePercent:
		i.injected.messagesDuplicated.Add(1)
		send(m)
		send(m)
	case draw < f.DropPercent+f.DuplicatePercent+f.LatePercent:
		i.injected.messagesLate.Add(1)
		late := time.Duration(i.below(int(f.LateMS))+1) * time.Millisecond
		time.AfterFunc(late, func() { send(m) }) // nothing once the network is closed
	default:
		send(m)
	}
}
