package program

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/tests/soak/clientdiff/plan"
)

// pointKeys is how many keys the operations use. No other client writes them.
const pointKeys = 8

// points runs a series of small operations, and compares them with a map.
func (r *run) points(ctx context.Context) error {
	random := rand.New(rand.NewPCG(r.Seed, 1))
	model := make(map[string][]byte)
	for i := range r.Operations {
		n := random.IntN(pointKeys)
		key := fmt.Sprint("p/", n)
		other := fmt.Sprint("p/", (n+1)%pointKeys)
		value := r.Value(i)
		var err error
		switch random.IntN(7) {
		case 0, 1:
			_, err = r.kv.Put(ctx, key, value)
			model[key] = value
		case 2:
			_, err = r.kv.Delete(ctx, key)
			delete(model, key)
		case 3:
			err = r.swap(ctx, model, key, other, value)
		case 4:
			err = r.getTogether(ctx, model, i%2 == 0, key, other)
		case 5:
			err = r.expire(ctx, model, key)
		}
		if err != nil {
			return err
		}
		item, err := r.kv.Get(ctx, key)
		if err := r.checkPoint(model, key, client.GetResult{Item: item, Err: err}); err != nil {
			return err
		}
		r.step(item.Served)
	}
	return nil
}

func (r *run) checkPoint(model map[string][]byte, key string, got client.GetResult) error {
	if got.Err != nil && !errors.Is(got.Err, client.ErrNotFound) {
		return got.Err
	}
	want, exists := model[key]
	if exists != (got.Err == nil) || !bytes.Equal(got.Item.Value, want) {
		r.complain("%s has %d bytes and the error %v; it should exist: %v", key, len(got.Item.Value), got.Err, exists)
	}
	r.note(key, got.Item.Key, got.Item.Version > 0, got.Item.Expires.IsZero())
	return nil
}

// swap moves a key to another slot if it exists, and otherwise creates it.
func (r *run) swap(ctx context.Context, model map[string][]byte, key, other string, value []byte) error {
	result, err := r.kv.Txn().If(client.KeyPresent(key)).
		Then(client.OpDelete(key), client.OpPut(other, value)).
		Else(client.OpPut(key, value)).Commit(ctx, client.CrossSlot())
	if err != nil {
		return err
	}
	_, exists := model[key]
	if result.Succeeded != exists {
		r.complain("the comparison of %s is %v", key, result.Succeeded)
	}
	r.note(result.Succeeded, result.FailedCompare)
	if exists {
		delete(model, key)
		model[other] = value
	} else {
		model[key] = value
	}
	return nil
}

// getTogether reads the busy keys too, with GetAtomic or GetMany.
func (r *run) getTogether(ctx context.Context, model map[string][]byte, atomic bool, keys ...string) error {
	r.oldest = r.world.Generation()
	r.generation = 0
	var results []client.GetResult
	var err error
	if atomic {
		results, err = r.kv.GetAtomic(ctx, append(keys, r.busy...))
	} else {
		results, err = r.kv.GetMany(ctx, append(keys, r.busy...))
	}
	if err != nil {
		return err
	}
	for i, key := range keys {
		if err := r.checkPoint(model, key, results[i]); err != nil {
			return err
		}
	}
	for _, result := range results[len(keys):] {
		r.checkBusy(result.Item, atomic)
	}
	return nil
}

// expire lets a key expire, unless a fault may make the shard's clock lag.
func (r *run) expire(ctx context.Context, model map[string][]byte, key string) error {
	const ttl = 10 * time.Millisecond
	if r.Fault != plan.NoFault {
		return nil
	}
	if _, err := r.kv.Put(ctx, key, nil, client.WithTTL(ttl)); err != nil {
		return err
	}
	delete(model, key)
	time.Sleep(2 * ttl)
	return r.getTogether(ctx, model, true, key)
}
