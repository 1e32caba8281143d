package client

import (
	"context"
	"errors"
	"log/slog"
	"slices"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/shardmap"
)

// This file reconciles the registrations with a node that has other keys of this client than expected.
// What the node says is only a hint: each step is decided by the key's shard. Whatever fails here is
// tried again after the next keep-alive, whose response will still be unexpected.

// repair restores the missing keys in some slots, and deletes those that failed calls have left there.
func (k *keeper) repair(node kvv1.EphemeralClient, slots slotSet) {
	ctx, cancel := k.client.withTimeout(k.ctx)
	defer cancel()
	listed, err := node.ListOwned(ctx, &kvv1.ListOwnedRequest{Owner: k.owner})
	if err == nil {
		missing, strays := k.lockDifferences(listed.GetKeys(), slots)
		defer k.unlock(slices.Concat(registeredKeys(missing), strays)...)
		k.restore(ctx, k.confirmMissing(ctx, missing))
		err = k.deleteUnregistered(ctx, strays)
	}
	if err != nil {
		k.client.log.LogAttrs(ctx, slog.LevelDebug, "could not check the ephemeral keys", slog.Any("cause", err))
	}
}

// lockDifferences returns the registrations that a node has not listed, and the listed keys that have
// no registration. It locks their keys, and passes over those that are being written.
func (k *keeper) lockDifferences(listed [][]byte, slots slotSet) (missing []*Registration, strays []string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	present := make(map[string]bool, len(listed))
	for _, raw := range listed {
		key := string(raw)
		present[key] = true
		if k.live[key] == nil && slots.contains(shardmap.SlotOf(raw)) && k.tryLockLocked(key) == nil {
			strays = append(strays, key)
		}
	}
	for key, r := range k.live {
		if !present[key] && slots.contains(r.slot) && k.tryLockLocked(key) == nil {
			missing = append(missing, r)
		}
	}
	return missing, strays
}

// confirmMissing returns the registrations whose latest write is no longer there. It keeps an outdated
// or truncated list from causing writes.
func (k *keeper) confirmMissing(ctx context.Context, suspects []*Registration) (missing []*Registration) {
	if len(suspects) == 0 {
		return nil
	}
	results, _ := k.client.GetMany(ctx, registeredKeys(suspects), KeysOnly(), WithoutCache(), Piecewise())
	for i, r := range suspects {
		switch got := results[i]; {
		case errors.Is(got.Err, ErrNotFound), got.Err == nil && got.Item.Version != r.Version():
			missing = append(missing, r)
		case errors.Is(got.Err, ErrDenied):
			k.end(r, r.failure(ErrKeyLost, got.Err))
		}
	}
	return missing
}

// restore writes keys again, and ends the registrations of those that it may not write.
func (k *keeper) restore(ctx context.Context, missing []*Registration) {
	if len(missing) == 0 {
		return
	}
	k.noteMissing(missing)
	calls := make([]call, len(missing))
	for i, r := range missing {
		r.fillPut(&calls[i], r.currentValue(), r.rewriteCondition())
	}
	results, _ := k.client.writeMany(ctx, verbPut, calls)
	for i, r := range missing {
		switch err := results[i].Err; {
		case err == nil:
			r.written(r.currentValue(), results[i].Version)
			if r.onRestore != nil && r.restores {
				r.onRestore()
			}
		case errors.Is(err, ErrDenied), errors.Is(err, ErrInvalid):
			k.end(r, r.failure(ErrKeyLost, err))
		default:
			r.endIfLost(err)
		}
	}
}

func registeredKeys(registrations []*Registration) []string {
	keys := make([]string, len(registrations))
	for i, r := range registrations {
		keys[i] = r.key
	}
	return keys
}
