package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/tests/fault"
	"github.com/ringfort/ringfort/tests/model"
)

const (
	mirrorCount = 2
	// cacheBytes is little, so that the caches throw out what they hold.
	cacheBytes = 16 << 10
)

// mirrors are workers who know what they must see (package model), with a client
// each for writes and another with a cache.
type mirrors struct {
	workers []*model.Worker
	clients []*client.Client
	wrong   [mirrorCount]error // what each saw first
	report  model.Report
}

func (s *scenario) startMirrors(running *sync.WaitGroup, quit <-chan struct{}) error {
	if s.plan.NoMirrors || s.plan.driftingRates() { // the model takes staleness bounds as exact
		return nil
	}
	m := &s.mirrors
	for i := range mirrorCount {
		writer, err := s.open(uint64(0x80 + i))
		if err != nil {
			return err
		}
		m.clients = append(m.clients, writer)
		reader, err := s.open(uint64(0x90+i), client.WithCache(cacheBytes))
		if err != nil {
			return err
		}
		m.clients = append(m.clients, reader)
		w := model.New(model.Options{
			Name: fmt.Sprint("m", i), Client: writer, Reader: reader,
			Rand:   rand.New(rand.NewPCG(s.plan.Seed, uint64(0x3000+i))),
			Now:    s.work.Now,
			Honest: s.plan.honestClocks(),
		})
		m.workers = append(m.workers, w)
		running.Go(func() { m.wrong[i] = w.Run(quit) })
	}
	return nil
}

// finish checks what the watches saw, if the cluster is well, and closes the clients.
func (m *mirrors) finish(well bool) error {
	errs := m.wrong[:]
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if !well {
		cancel()
	}
	for _, w := range m.workers {
		r, err := w.Finish(ctx)
		if well {
			errs = append(errs, err)
		}
		m.report.Add(r)
	}
	for _, c := range m.clients {
		errs = append(errs, c.Close())
	}
	return errors.Join(errs...)
}

// honestClocks reports whether no deadline may come early in this plan: no clock is
// ever wrong, or one is and no other node goes down. A wrong clock that is heard
// after an outage, while a right one is silent, may hold time back (docs/design/exactly-once.md).
func (p *Plan) honestClocks() bool {
	wrong, down := make(map[int]bool), make(map[int]bool)
	for _, step := range p.Steps {
		switch step.Kind {
		case fault.ClockRate:
			return false // shard time advances with the leader's monotonic clock
		case fault.ClockJump, fault.ClockDown:
			wrong[step.Nodes[0]] = true
		case fault.Crash, fault.CrashAll, fault.DiskFails, fault.Stop, fault.DiskHangs, fault.Failpoint, fault.DiskFull:
			for _, n := range step.Nodes {
				down[n] = true
			}
		}
	}
	for n := range wrong {
		delete(down, n)
	}
	return len(wrong) == 0 || len(wrong) == 1 && len(down) == 0
}
