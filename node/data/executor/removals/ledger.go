package removals

import (
	"context"
	"slices"
	"sync"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
)

const (
	// A removal counts for one to two generations. Each ends after this time or with this many elements.
	// Both are estimates: a worker saves its job with its next request, so the time only has to cover the
	// retries during a failover, and the number keeps a ledger at a few MiB.
	generationTime     = time.Minute
	generationElements = 32 << 10
	// allowance is how much a write may add beyond the elements, as for any move.
	allowance = 4 << 10
)

// Ledger has the recent removals through one node. It is safe for concurrent use.
type Ledger struct {
	peerv1.UnsafeRemovalsServer
	peers func() []peerv1.RemovalsClient

	mu          sync.Mutex
	generations [2]map[uint64]credit // by digest, the older one first
	begun       time.Time            // of the newer one
}

// credit is the removals of equal elements.
type credit struct{ count, bytes int32 }

// New returns a ledger. peers returns clients of the other live nodes.
func New(peers func() []peerv1.RemovalsClient) *Ledger { return &Ledger{peers: peers} }

// Note records what an applied operation has removed, except for the elements that it has only moved.
func (l *Ledger) Note(user string, op *kvv1.Operation, a *kvv1.Answer) {
	elements := removedBy(op, a)
	if len(elements) == 0 {
		return
	}
	moved, _ := addedBy(user, op)
	for _, element := range elements {
		if digest := digestOf(user, element); !slices.Contains(moved, digest) {
			l.add(digest, len(element))
		}
	}
}

func (l *Ledger) add(digest uint64, bytes int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ageLocked()
	newer := l.generations[1]
	newer[digest] = credit{count: newer[digest].count + 1, bytes: int32(bytes)}
}

func (l *Ledger) ageLocked() {
	age := time.Since(l.begun)
	if age < generationTime && len(l.generations[1]) < generationElements {
		return
	}
	l.generations = [2]map[uint64]credit{l.generations[1], {}}
	if age >= 2*generationTime {
		l.generations[0] = nil
	}
	l.begun = time.Now()
}

// FindRemovals implements peerv1.RemovalsServer.
func (l *Ledger) FindRemovals(_ context.Context, req *peerv1.FindRemovalsRequest) (*peerv1.FindRemovalsResponse, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	found := new(peerv1.FindRemovalsResponse)
	for _, digest := range req.GetDigests() {
		if l.generations[0][digest].count > 0 || l.generations[1][digest].count > 0 {
			found.Digests = append(found.Digests, digest)
		}
	}
	return found, nil
}

// SpendRemovals implements peerv1.RemovalsServer.
func (l *Ledger) SpendRemovals(_ context.Context, req *peerv1.SpendRemovalsRequest) (*peerv1.SpendRemovalsResponse, error) {
	return &peerv1.SpendRemovalsResponse{Paid: l.spend(req)}, nil
}

// spend takes one removal for each element that has one, or none at all (AD8).
func (l *Ledger) spend(req *peerv1.SpendRemovalsRequest) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ageLocked()
	type place struct {
		generation int
		digest     uint64
	}
	taken := make(map[place]int32)
	freed := int64(0)
	for _, digest := range req.GetDigests() {
		for i, generation := range l.generations {
			if c := generation[digest]; c.count > taken[place{i, digest}] {
				taken[place{i, digest}]++
				freed += int64(c.bytes)
				break
			}
		}
	}
	if len(taken) == 0 || req.GetBytes() > freed+allowance {
		return false
	}
	for at, n := range taken {
		c := l.generations[at.generation][at.digest]
		c.count -= n
		l.generations[at.generation][at.digest] = c
	}
	return true
}
