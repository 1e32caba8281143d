package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/clock"
)

const (
	tenantPrefix = "tenant/"
	tenantQuota  = 100_000
	tenantKeys   = 300
	unknownSize  = -1
	// tenantTimeout covers the faults and the recovery of a scenario, so that no delete ends in doubt.
	tenantTimeout = 3 * time.Minute
	// quotaDelay is the time in which the nodes must agree with the data once the faults are over.
	quotaDelay = time.Minute
)

// tenant writes against its storage quota, and deletes whenever it is refused. The other workloads are its
// neighbors.
type tenant struct {
	s        *scenario
	kv       *client.Client
	sizes    map[string]int // of the keys that must exist, with their values
	refusals int
	stop     context.CancelFunc
	done     chan error

	stopDependents func() error
}

func (w *tenant) start(quit <-chan struct{}) (err error) {
	if !w.s.plan.Quotas {
		return nil
	}
	if err := w.s.cluster.SetQuota(context.Background(), 0, tenantPrefix, tenantQuota); err != nil {
		return err
	}
	if w.kv, err = w.s.open(0x90, client.WithTimeout(tenantTimeout), client.WithUnreachableTimeout(tenantTimeout)); err != nil {
		return err
	}
	if w.stopDependents, err = startDependents(w.kv, tenantPrefix+"dependents/", w.s.plan.Seed); err != nil {
		return err
	}
	ctx, stop := context.WithCancel(context.Background())
	w.sizes = make(map[string]int)
	w.stop = stop
	w.done = make(chan error, 1)
	go func() { w.done <- w.run(ctx, quit) }()
	return nil
}

func (w *tenant) run(ctx context.Context, quit <-chan struct{}) error {
	rng := rand.New(rand.NewPCG(w.s.plan.Seed, 0x90))
	for {
		select {
		case <-quit:
			return nil
		case <-time.After(10 * time.Millisecond):
		}
		key := fmt.Sprint(tenantPrefix, []string{"", "{tag}"}[rng.IntN(2)], rng.IntN(tenantKeys))
		if err := w.write(ctx, key, rng.IntN(2000)); err != nil {
			return err
		}
	}
}

// write puts a key. If that is refused, it checks that the key is unchanged, and deletes it. A key with a
// put in doubt is left alone from then on.
func (w *tenant) write(ctx context.Context, key string, size int) error {
	if w.sizes[key] == unknownSize {
		return nil
	}
	brief, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	_, err := w.kv.Put(brief, key, make([]byte, size))
	switch {
	case err == nil:
		w.sizes[key] = len(key) + size
		return nil
	case errors.Is(err, client.ErrInDoubt):
		w.sizes[key] = unknownSize
		return nil
	case !errors.Is(err, client.ErrQuotaExceeded):
		return nil
	}
	w.refusals++
	item, err := w.kv.Get(ctx, key)
	found := 0
	if err == nil {
		found = len(key) + len(item.Value)
	} else if !errors.Is(err, client.ErrNotFound) {
		return err
	}
	if found != w.sizes[key] {
		return fmt.Errorf("after a refused put, %s has %d bytes instead of %d", key, found, w.sizes[key])
	}
	delete(w.sizes, key)
	_, err = w.kv.Delete(ctx, key)
	return err
}

// finish demands that every node comes to know the exact usage, above the quota and below it (QU4, QU6).
func (w *tenant) finish(well bool) error {
	if w.done == nil {
		return nil
	}
	defer w.stop()
	if !well {
		w.stop()
	}
	err := errors.Join(<-w.done, w.stopDependents())
	if err == nil && well {
		err = w.check(context.Background())
	}
	w.s.t.Logf("the tenant was refused %d times", w.refusals)
	return errors.Join(err, w.kv.Close())
}

func (w *tenant) check(ctx context.Context) error {
	if err := w.awaitAgreement(ctx); err != nil {
		return err
	}
	if _, err := w.kv.Put(ctx, tenantPrefix+"large", make([]byte, tenantQuota)); err != nil && !errors.Is(err, client.ErrQuotaExceeded) {
		return err
	}
	if err := w.awaitAgreement(ctx); err != nil {
		return err
	}
	if _, err := w.kv.Put(ctx, tenantPrefix+"more", nil); !errors.Is(err, client.ErrQuotaExceeded) {
		return fmt.Errorf("a put above the quota: %v", err)
	}
	if _, err := w.kv.DeleteRange(ctx, client.Prefix(tenantPrefix), nil); err != nil {
		return err
	}
	if err := w.awaitAgreement(ctx); err != nil {
		return err
	}
	_, err := w.kv.Put(ctx, tenantPrefix+"more", nil)
	return err
}

func (w *tenant) awaitAgreement(ctx context.Context) (problem error) {
	ctx, cancel := context.WithTimeout(ctx, quotaDelay)
	defer cancel()
	for {
		if problem = w.compare(ctx); problem == nil {
			return nil
		}
		if clock.Sleep(ctx, time.Second) != nil {
			return problem
		}
	}
}

func (w *tenant) compare(ctx context.Context) error {
	var truth uint64
	for item, err := range w.kv.Scan(ctx, client.Prefix(tenantPrefix)) {
		if err != nil {
			return err
		}
		truth += uint64(len(item.Key) + len(item.Value))
	}
	for _, srv := range w.s.cluster.Running() {
		quotas, err := srv.Quotas(ctx)
		if err != nil {
			return err
		}
		if len(quotas) != 1 || quotas[0].Incomplete || quotas[0].UsedBytes != truth {
			return fmt.Errorf("%s reports %v, but the tenant has %d bytes", srv.Name, quotas, truth)
		}
	}
	return nil
}
