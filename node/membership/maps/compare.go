package maps

import (
	"context"
	"sync"
	"time"

	"github.com/ringfort/ringfort/node/control/controller"
)

// compareTimeout is how long after the start replicas wait for Compare.
const compareTimeout = 5 * time.Second

// Compare asks all nodes for a newer map when this one starts. Its replicas may campaign
// once a majority has answered: their shards may have gone on without them, and several of
// them that come back together would elect each other.
func (s *Syncer) Compare(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, compareTimeout)
	defer cancel()
	held := s.o.Maps.Map()
	answered := make(chan struct{}, len(held.Nodes()))
	var asked, polled sync.WaitGroup
	for _, node := range held.Nodes() {
		if node.ID == s.o.Self.ID {
			continue
		}
		polled.Add(1)
		tried := sync.OnceFunc(polled.Done)
		asked.Go(func() {
			for {
				err := s.fetchMap(ctx, node.ID)
				tried()
				if err == nil {
					answered <- struct{}{}
					return
				}
				select {
				case <-ctx.Done():
					return
				case <-time.After(controller.StepPause):
				}
			}
		})
	}
	asked.Go(func() {
		polled.Wait()
		s.o.Maps.unpolled.Store(false)
	})
	for range len(held.Nodes()) / 2 { // with this one that is a majority
		select {
		case <-answered:
		case <-ctx.Done():
		}
	}
	s.o.Maps.compared.Store(true)
	asked.Wait()
}
