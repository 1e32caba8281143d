package kvserver

import (
	"bytes"
	"context"
	"encoding/hex"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/peer"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/raftstore/lease"
	"github.com/ringfort/ringfort/raftstore/state/replica"
)

// numLeaseResults is the number of values of kvv1.LeaseResult.
const numLeaseResults = int(kvv1.LeaseResult_LEASE_RESULT_SHARD_CHANGING) + 1

// LeaseStats describes the cache leases that this node has granted, and what they cost writers.
type LeaseStats struct {
	lease.Stats
	Results       [numLeaseResults]uint64 // of the gets that asked for a lease, by kvv1.LeaseResult
	BlockedWrites uint64                  // times that a write had to wait
	BlockedTime   time.Duration           // of all those waits
	WaitingWrites int                     // now
}

type leaseCounters struct {
	results     [numLeaseResults]atomic.Uint64
	blocked     atomic.Uint64
	blockedTime atomic.Int64
	waiting     atomic.Int64
}

// LeaseStats returns the current figures.
func (s *Server) LeaseStats() LeaseStats {
	c := &s.leaseCounters
	stats := LeaseStats{Stats: s.holders.Stats(), BlockedWrites: c.blocked.Load(), BlockedTime: time.Duration(c.blockedTime.Load())}
	for i := range c.results {
		stats.Results[i] = c.results[i].Load()
	}
	stats.WaitingWrites = int(c.waiting.Load())
	return stats
}

// streamLeases is the lease holder of one stream. Only the stream's reader uses it.
type streamLeases struct {
	server   *Server
	ctx      context.Context
	holder   *lease.Holder
	prefixes []leasePrefix
	checked  bool // the permissions of the prefixes in use, during this frame
}

type leasePrefix struct {
	prefix           string
	inUse            bool // the stream may have leases under it
	checked, allowed bool // during this frame
}

// newStreamLeases returns nil for a client that wants no leases.
func (st *stream) newStreamLeases(hello *kvv1.ClientHello) (*streamLeases, error) {
	if len(hello.LeasePrefixes) == 0 {
		return nil, nil
	}
	l := &streamLeases{server: st.server, ctx: st.rpc.Context()}
	var prefixes []string
	for _, p := range hello.LeasePrefixes {
		prefixes = append(prefixes, string(p))
	}
	if err := wire.CheckLeasePrefixes(prefixes); err != nil {
		return nil, wire.StatusFromError(err)
	}
	for _, p := range prefixes {
		l.prefixes = append(l.prefixes, leasePrefix{prefix: p})
	}
	client := lease.Client{ID: hex.EncodeToString(hello.ClientId)}
	if from, ok := peer.FromContext(l.ctx); ok && from.Addr != nil {
		client.Address = from.Addr.String()
	}
	if user := st.server.opts.User; user != nil {
		client.User = user(l.ctx)
	}
	l.holder = st.server.holders.NewHolder(client, st.outbox.pushLease)
	return l, nil
}

// beginFrame handles the lease messages of a frame. They come before its operations, which may be
// waiting for them.
func (l *streamLeases) beginFrame(updates []*kvv1.LeaseUpdate) {
	if l == nil {
		return
	}
	l.checked = false
	for i := range l.prefixes {
		l.prefixes[i].checked = false
	}
	for _, u := range updates {
		if u.Acknowledged != 0 {
			l.holder.Acknowledge(u.Id, u.Acknowledged)
		}
		if u.Release {
			l.holder.Release(u.Id)
		} else if u.Renew != 0 {
			l.renew(u.Id, u.Renew)
		}
	}
}

func (l *streamLeases) renew(id, token uint64) {
	l.checkPermissions()
	renewal, ok := l.holder.Renew(id)
	if !ok {
		return // the lease expires, and the client's next miss asks for another
	}
	if group, here := l.server.opts.Shards.Group(renewal.Table().Shard()); here {
		group.Get(&replica.Read{Deadline: time.Now().Add(wire.LeaseDuration), Done: func(_ []replica.Value, _ uint64, err error) {
			if err == nil {
				renewal.Confirm(token)
			}
		}})
	}
}

// checkPermissions comes before every extension of a lease, so that hits end soon after a permission.
func (l *streamLeases) checkPermissions() {
	if l.checked {
		return
	}
	l.checked = true
	for i := range l.prefixes {
		if p := &l.prefixes[i]; p.inUse && !l.allowed(p) {
			p.inUse = false
			l.holder.RevokeAll()
		}
	}
}

func (l *streamLeases) allowed(p *leasePrefix) bool {
	if authorize := l.server.opts.AuthorizeRange; !p.checked {
		from, to := []byte(p.prefix), []byte(database.PrefixEnd(p.prefix))
		p.checked, p.allowed = true, authorize == nil || authorize(l.ctx, VerbLease, from, to) == nil
	}
	return p.allowed
}

// claim asks for a lease on the key of a get, before the key is read.
func (l *streamLeases) claim(group Group, spec replica.ReadSpec, key []byte) lease.Claim {
	at := slices.IndexFunc(l.prefixes, func(p leasePrefix) bool { return bytes.HasPrefix(key, []byte(p.prefix)) })
	// A revocation names the stored key, by which the client would not find a translated one.
	if at < 0 || database.Marked(key) || spec.Level != replica.Linearizable || spec.AnyReplica {
		return lease.Refused(kvv1.LeaseResult_LEASE_RESULT_UNSUPPORTED)
	}
	l.checkPermissions()
	p, table := &l.prefixes[at], group.Leases()
	switch {
	case !l.allowed(p):
		return lease.Refused(kvv1.LeaseResult_LEASE_RESULT_DENIED)
	case table == nil:
		return lease.Refused(kvv1.LeaseResult_LEASE_RESULT_SHARD_CHANGING)
	}
	p.inUse = true
	return table.Claim(l.holder, p.prefix, key)
}

// leaseClaim is the claim of one operation of a read batch.
type leaseClaim struct {
	lease.Claim
	op        int
	ifPresent bool
}

// settleClaims adds the leases to the answers. values is nil if the read has failed.
func (b *readBatch) settleClaims(values []replica.Value) {
	for _, c := range b.claims {
		var v *replica.Value
		a := &b.answers[c.op]
		if a.Error == nil && a.Collection == nil {
			v = &values[c.op]
		}
		if c.ifPresent && v != nil && !v.Found {
			c.Settle(nil) // this withdraws the claim
			continue
		}
		a.LeaseResult, a.LeaseShard, a.LeaseId = c.Settle(v)
		b.server.leaseCounters.results[a.LeaseResult].Add(1)
	}
}
