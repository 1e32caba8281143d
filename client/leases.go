package client

import (
	"sync/atomic"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client/internal/leasing"
)

// WithLeases makes linearizable Gets of keys with these prefixes local. After the first read of a key,
// present or absent, the cache answers without contacting a node for as long as the shard's leader
// grants a lease on it. It requires [WithCache].
//
// Writers pay for this, including those in other processes. A write first revokes the leases on its
// key, which takes one more round trip, or up to 1.5 seconds once if a holder does not respond. After
// a leader fails, writes under the prefixes wait for 1.2 seconds. Use leases for keys that are read
// far more often than they are written.
//
// Leases assume that this machine's clock keeps running. Do not use them in a virtual machine that
// may be suspended, migrated or restored with its clock stopped: reads can then be stale for up to a
// second after it resumes. Paused processes and sleeping machines are safe.
//
// A read that gets no lease is an ordinary linearizable read, and [Served].Lease says why. [Open]
// fails unless there are 1 to 16 prefixes of 1 to 250 bytes, none of which begins with another.
func WithLeases(prefixes ...string) Option {
	return func(c *config) { c.leases, c.leasePrefixes = true, append(c.leasePrefixes, prefixes...) }
}

// LeaseIfPresent makes Get or GetMany ask for a lease exactly if the key exists, however soon recent
// leases were revoked. It suits a cache in front of an origin, where a miss is followed by a write, and
// a revocation costs little beside the load that follows it. A client that uses this option does not
// return its leases because of frequent revocations.
func LeaseIfPresent() ReadOption {
	return paramOption(func(p *params) { p.used |= optLeaseIfPresent })
}

// LeaseResult says whether a read has a cache lease, or why not; see [WithLeases].
type LeaseResult uint8

const (
	// LeaseNotRequested means that the read was not a linearizable, cached read at the leader under a
	// lease prefix.
	LeaseNotRequested LeaseResult = iota
	// LeaseGranted means that the read obtained a lease, or was served under one.
	LeaseGranted
	// LeaseUnsupported means that this kind of read cannot be leased.
	LeaseUnsupported
	// LeaseDenied means that the user lacks the lease permission, or read permission for the whole
	// prefix. The client asks again after ten seconds.
	LeaseDenied
	// LeasePending means that the shard is still registering the prefix. A later read gets the lease.
	LeasePending
	// LeaseKeyHasTTL means that the key expires within two seconds.
	LeaseKeyHasTTL
	// LeaseKeyWritten means that a write of the key was waiting or in flight.
	LeaseKeyWritten
	// LeaseTableFull means that the node has no memory for more leases of this client.
	LeaseTableFull
	// LeaseTooManyPrefixes means that other clients use all 16 lease prefixes of the shard.
	LeaseTooManyPrefixes
	// LeaseSlowHolder means that this client was slow to acknowledge a revocation, and gets no leases
	// from the node for ten seconds.
	LeaseSlowHolder
	// LeaseShardChanging means that the shard is changing its leader, or is being split or merged.
	LeaseShardChanging
	// LeaseNotWorthwhile means that the client did not ask, because recent leases under the prefix were
	// revoked before they had saved a round trip.
	LeaseNotWorthwhile
)

var leaseResultNames = [...]string{
	"not_requested", "granted", "unsupported", "denied", "pending", "ttl", "written", "table_full",
	"too_many_prefixes", "slow_holder", "shard_changing", "not_worthwhile",
}

// String returns a lower-case name, such as "granted" or "slow_holder".
func (r LeaseResult) String() string {
	if int(r) >= len(leaseResultNames) {
		return "unknown"
	}
	return leaseResultNames[r]
}

// leaseResultOf relies on the constants having the numbers of the wire.
func leaseResultOf(r kvv1.LeaseResult) LeaseResult {
	if r < kvv1.LeaseResult_LEASE_RESULT_GRANTED || r > kvv1.LeaseResult_LEASE_RESULT_SHARD_CHANGING {
		return LeaseUnsupported
	}
	return LeaseResult(r)
}

// leaseState is the part of a client that exists only with WithLeases.
type leaseState struct {
	policy      *leasing.Policy
	results     [len(leaseResultNames)]atomic.Uint64
	revocations atomic.Uint64
}

func (c *Client) leaseCounts() (hits, revocations uint64) {
	return c.cache.Stats().LeaseHits.Load(), c.leases.revocations.Load()
}

// planLease decides whether a read that has missed the cache asks for a lease.
func (c *Client) planLease(one *call, key string) {
	if c.leases == nil || one.level != kvv1.ReadLevel_READ_LEVEL_LINEARIZABLE || one.replicas != replicaLeader {
		return
	}
	switch prefix := c.leases.policy.Of(key); {
	case prefix == nil:
	case prefix.Denied(c.now()):
		one.leaseResult = LeaseDenied
	case one.used&optLeaseIfPresent != 0:
		c.leases.policy.Insist()
		one.leasePrefix = prefix
	case !prefix.Worthwhile(c.now()):
		one.leaseResult = LeaseNotWorthwhile
	default:
		one.leasePrefix = prefix
	}
}

// noteLease records what came of a read that a node has answered.
func (c *Client) noteLease(one *call) {
	withdrawn := one.used&optLeaseIfPresent != 0 && !one.answer.GetFound() &&
		one.answer.GetLeaseResult() == kvv1.LeaseResult_LEASE_RESULT_UNSPECIFIED
	if one.leasePrefix != nil && !withdrawn {
		one.leaseResult = leaseResultOf(one.answer.GetLeaseResult())
		one.leasePrefix.Answered(one.answer.GetLeaseResult(), c.now())
	}
	if one.leaseResult != LeaseNotRequested {
		c.leases.results[one.leaseResult].Add(1)
	}
}

// handleLeaseNotices revokes keys in the cache, and only then queues the acknowledgements (CL7).
func (n *conn) handleLeaseNotices(notices []*kvv1.LeaseNotice) {
	c := n.client
	if c.leases == nil || len(notices) == 0 {
		return
	}
	for _, notice := range notices {
		if key := string(notice.GetRevokedKey()); key != "" {
			hits := c.cache.Revoke(key)
			if prefix := c.leases.policy.Of(key); prefix != nil && !notice.GetExpiring() {
				prefix.Revoked(hits)
			}
		}
		if notice.GetSequence() != 0 {
			c.leases.revocations.Add(1)
		}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, notice := range notices {
		n.held.Notice(notice)
	}
	n.wakeWriterLocked()
}

// renewLeases queues the renewals of a stream until it ends. The leases of a broken stream stay valid
// until they expire, because the node honors them that long.
func (n *conn) renewLeases(ended <-chan struct{}) {
	c := n.client
	hits, revocations := c.leaseCounts()
	tick := time.NewTicker(leasing.RenewEvery)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ended:
			return
		}
		hitsBefore, revocationsBefore := hits, revocations
		hits, revocations = c.leaseCounts()
		n.mu.Lock()
		if c.leases.policy.ShouldRelease(hits-hitsBefore, revocations-revocationsBefore) {
			n.held.Release()
		}
		n.held.Renew(c.cfg.clock.Boot())
		n.wakeWriterLocked()
		n.mu.Unlock()
	}
}

// releaseTimeout is how long Close waits for the nodes to confirm the release of its leases.
const releaseTimeout = 100 * time.Millisecond

// releaseLeases returns the leases of a closed client, so that writers need not wait for them.
func (c *Client) releaseLeases() {
	var confirmations []<-chan struct{}
	for _, n := range *c.topology.all.Load() {
		n.mu.Lock()
		if n.held != nil && (n.inPhase(phaseReady) || n.inPhase(phaseLeaving)) {
			confirmations = append(confirmations, n.held.ReleaseAll(c.cfg.clock.Boot()))
			n.wakeWriterLocked()
		}
		n.mu.Unlock()
	}
	late := time.NewTimer(releaseTimeout)
	defer late.Stop()
	for _, confirmed := range confirmations {
		select {
		case <-confirmed:
		case <-late.C:
			return
		}
	}
}
