package leasing

import (
	"strings"
	"sync/atomic"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
)

// A revocation costs a writer about as much as two hits save readers. Each prefix has a credit, which
// a grant raises by one and its revocation changes so that a lease with two hits breaks even.
const (
	revocationCost = 3
	// A burst of writes must not stop leases that usually pay, and a few probes must restart them.
	minCredit, maxCredit = -8, 64
	// probeInterval is the time between two requests for a lease while the credit is negative. These
	// requests show when leases pay again.
	probeInterval = 500 * time.Millisecond
	// deniedPause is how long no lease is asked for after a denial, since each one is audited.
	deniedPause = 10 * time.Second
)

// Policy decides which reads ask for a lease. It is safe for concurrent use.
type Policy struct {
	prefixes []Prefix
	insists  atomic.Bool
}

// Prefix is what a client has learned about one of its lease prefixes.
type Prefix struct {
	name        string
	credit      atomic.Int32
	nextProbe   atomic.Int64
	deniedUntil atomic.Pointer[time.Duration]
	granting    atomic.Bool
}

// NewPolicy returns the policy for valid prefixes.
func NewPolicy(prefixes []string) *Policy {
	p := &Policy{prefixes: make([]Prefix, len(prefixes))}
	for i, name := range prefixes {
		p.prefixes[i].name = name
	}
	return p
}

// Of returns the prefix of a key, or nil.
func (p *Policy) Of(key string) *Prefix {
	for i := range p.prefixes {
		if strings.HasPrefix(key, p.prefixes[i].name) {
			return &p.prefixes[i]
		}
	}
	return nil
}

// Insist records that the client has reads that ask for a lease whatever the credit is. They would take
// released leases again at once, so a release would cost the hits of quiet keys and save no revocation.
func (p *Policy) Insist() {
	if !p.insists.Load() {
		p.insists.Store(true)
	}
}

// ShouldRelease reports whether the leases that the client holds cost more than they save, given its
// recent hits and revocations. The credits alone cannot tell, because they do not count the hits of
// keys that are never written.
func (p *Policy) ShouldRelease(hits, revocations uint64) bool {
	if p.insists.Load() || hits > (revocationCost-1)*revocations {
		return false
	}
	for i := range p.prefixes {
		if p.prefixes[i].credit.Load() > minCredit {
			return false
		}
	}
	return true
}

// Denied reports whether a node has recently denied a lease. now is the time since Open.
func (p *Prefix) Denied(now time.Duration) bool {
	until := p.deniedUntil.Load()
	return until != nil && now < *until
}

// Worthwhile reports whether a miss should ask for a lease.
func (p *Prefix) Worthwhile(now time.Duration) bool {
	if p.credit.Load() >= 0 {
		return true
	}
	next := p.nextProbe.Load()
	return int64(now) >= next && p.nextProbe.CompareAndSwap(next, int64(now+probeInterval))
}

// Granting reports whether a request is likely to be granted, so that concurrent reads of its key
// should wait for it.
func (p *Prefix) Granting() bool { return p.granting.Load() }

// Answered takes in a node's answer to a request for a lease.
func (p *Prefix) Answered(result kvv1.LeaseResult, now time.Duration) {
	switch result {
	case kvv1.LeaseResult_LEASE_RESULT_WRITTEN, kvv1.LeaseResult_LEASE_RESULT_TTL: // these concern one key
		return
	case kvv1.LeaseResult_LEASE_RESULT_GRANTED:
		p.earn(1)
	case kvv1.LeaseResult_LEASE_RESULT_DENIED:
		p.deniedUntil.Store(new(now + deniedPause))
	}
	p.granting.Store(result == kvv1.LeaseResult_LEASE_RESULT_GRANTED)
}

// Revoked takes in the revocation of a key that has served a number of hits.
func (p *Prefix) Revoked(hits int) { p.earn(int32(hits) - revocationCost) }

// earn changes the credit. An update that a concurrent one overwrites does no harm.
func (p *Prefix) earn(amount int32) {
	p.credit.Store(min(max(p.credit.Load()+amount, minCredit), maxCredit))
}
