package client

import (
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/ringfort/ringfort/shardmap"
)

// RenewalErr returns nil while the leader of the key's shard confirms the client's keep-alives. After
// five sixths of the TTL without a confirmation, or 25 seconds if that is shorter, it returns
// [ErrUnavailable]: the key may be about to expire, or be gone already. It does the same while a lost
// key has not been restored. The client keeps trying, and the result becomes nil again when it
// succeeds. Once the registration has ended, the result is that of [Registration.Err].
//
// RenewalErr sends no request, so it suits a health check. It does not provide mutual exclusion.
func (r *Registration) RenewalErr() error {
	if err := r.Err(); err != nil {
		return err
	}
	c := r.keeper.client
	confirmed, missing := r.health()
	if missing {
		return r.failure(ErrUnavailable, errors.New("the key is gone and has not been restored yet"))
	}
	silence := c.now() - confirmed
	if silence < overdueAfter(r.ttl) {
		return nil
	}
	overdue := fmt.Errorf("no keep-alive has been confirmed for %v, and the TTL is %v", silence.Round(time.Millisecond), r.ttl)
	cause, _ := c.topology.refusal()
	return r.failure(ErrUnavailable, errors.Join(overdue, cause))
}

// overdueAfter tolerates one keep-alive without a confirmation, as during an election.
func overdueAfter(ttl time.Duration) time.Duration {
	return min(ttl/renewalsPerTTL, maxRenewalInterval) * 5 / 2
}

func (r *Registration) health() (confirmed instant, missing bool) {
	r.keeper.mu.Lock()
	defer r.keeper.mu.Unlock()
	confirmed = r.registered
	for arc, sent := range r.keeper.confirmed {
		if arc.Contains(r.slot) {
			confirmed = max(confirmed, sent)
		}
	}
	return confirmed, r.keeper.missing[r]
}

func (k *keeper) noteMissing(registrations []*Registration) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, r := range registrations {
		if r.err == nil {
			k.missing[r] = true
		}
	}
}

// confirm records that the leader of some slots has answered a keep-alive with this digest.
func (k *keeper) confirm(state *renewal, slots slotSet, digest uint64, sent instant) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if digest == state.digest { // a restore whose outcome was unknown may have succeeded
		maps.DeleteFunc(k.missing, func(r *Registration, _ bool) bool { return slots.contains(r.slot) })
	}
	if state.repairing && len(k.missing) == 0 {
		return // it is not known yet which keys the leader lacks
	}
	for _, arc := range slots {
		if _, known := k.confirmed[arc]; !known { // forget the shards that were merged into this one
			maps.DeleteFunc(k.confirmed, func(old shardmap.Arc, _ instant) bool { return arc.From <= old.From && old.To <= arc.To })
		}
		k.confirmed[arc] = max(k.confirmed[arc], sent)
	}
}

// endIfWrongCluster ends all registrations if their cluster has been replaced.
func (k *keeper) endIfWrongCluster() {
	cause := k.client.topology.wrongCluster()
	if cause == nil {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, r := range k.live {
		k.endLocked(r, r.failure(ErrKeyLost, fmt.Errorf("%w: %w", ErrWrongCluster, cause)))
	}
}
