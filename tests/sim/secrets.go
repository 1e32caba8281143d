package sim

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/fanout"
	"github.com/ringfort/ringfort/node/nodetest"
)

var secretValue = []byte("secret")

// secrets stores and deletes values, and purges the history. Once a purge has reported success, no node
// may return them to a watch or to a weak read (HF10).
type secrets struct {
	s       *scenario
	deleted []secret // since the last complete purge
	purges  int

	mu     sync.Mutex
	purged []secret
	leak   error
}

type secret struct {
	key     string
	version uint64
}

func (x *secrets) start(workers *sync.WaitGroup, quit <-chan struct{}) {
	if !x.s.plan.Purges {
		return
	}
	repeat := func(do func()) {
		for {
			select {
			case <-quit:
				return
			case <-time.After(200 * time.Millisecond):
				do()
			}
		}
	}
	kv := x.s.work.Clients[0]
	workers.Go(func() { repeat(x.search) })
	workers.Go(func() {
		repeat(func() {
			x.storeAndDelete(kv)
			_ = x.purge(4 * time.Second) // the next one includes what a fault has left
		})
	})
}

func (x *secrets) storeAndDelete(kv *client.Client) {
	ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
	defer cancel()
	key := fmt.Sprint("secret/", x.s.work.Now())
	put, err := kv.Put(ctx, key, secretValue)
	if err != nil {
		return
	}
	time.Sleep(300 * time.Millisecond) // a node may flush or fail with the value
	if _, err := kv.Delete(ctx, key); err == nil {
		x.deleted = append(x.deleted, secret{key, put.Version})
	}
}

func (x *secrets) purge(limit time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	if err := x.s.cluster.PurgeHistory(ctx); err != nil {
		return err
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.purges++
	x.purged, x.deleted = append(x.purged, x.deleted...), nil
	return nil
}

// search asks every node for every purged value.
func (x *secrets) search() {
	x.mu.Lock()
	purged := x.purged
	x.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), 200*time.Millisecond)
	defer cancel()
	leaks := fanout.Map(fanout.AtOnce, x.s.cluster.Running(), func(srv *nodetest.Server) error {
		for _, p := range purged {
			read := srv.Holds(p.key, secretValue)
			if watched, _ := srv.Replays(ctx, p.key, p.version-1, false); read || watched { // any refusal will do
				return fmt.Errorf("at %v, %s returned the purged %s (to a read: %t)", x.s.work.Now(), srv.Name, p.key, read)
			}
		}
		return nil
	})
	if x.leak == nil {
		x.leak = errors.Join(leaks...)
	}
}

// finish demands that a purge completes once the faults are over.
func (x *secrets) finish(well bool) error {
	if !x.s.plan.Purges || !well {
		return x.leak
	}
	during := len(x.purged)
	err := x.purge(time.Minute)
	for began := time.Now(); err != nil && time.Since(began) < time.Minute; { // the balancer may be moving a leader
		time.Sleep(time.Second)
		err = x.purge(time.Minute)
	}
	x.search()
	x.s.t.Logf("%d secrets were purged, %d of them during the faults", len(x.purged), during)
	return errors.Join(err, x.leak)
}
