package sim

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"sync"
	"time"

	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/tests/respclient"
	"github.com/ringfort/ringfort/tests/workload"
)

// sentinelClients is the name of sentinelLoad.
const sentinelClients = "sentinel"

const (
	sentinelNames = 16
	// sentinelQuiet exceeds the time in which nodes reconnect and finish a failover.
	sentinelQuiet = 15 * time.Second
)

// sentinelLoad has a listener on each node, which asks for the masters only when it connects, and then
// relies on +switch-master. After the faults, all listeners must agree and hear nothing more (SE1 to SE3).
type sentinelLoad struct {
	network   workload.Network
	stop      context.CancelFunc
	listeners sync.WaitGroup

	mu       sync.Mutex
	masters  []map[string]string // the host for each name, by listener
	switches int
}

func (l *sentinelLoad) Work(_ *workload.World, stop <-chan struct{}) {
	var ctx context.Context
	ctx, l.stop = context.WithCancel(context.Background())
	for _, address := range l.network.Addresses(workload.Redis) {
		masters := make(map[string]string)
		l.masters = append(l.masters, masters)
		l.listeners.Go(func() {
			for clock.Sleep(ctx, time.Second/4) == nil {
				l.listen(ctx, address, masters)
			}
		})
	}
	<-stop
}

// listen returns when its connection fails, or if the node names no master.
func (l *sentinelLoad) listen(ctx context.Context, address string, masters map[string]string) {
	var conns [2]*respclient.Conn
	for i := range conns {
		raw, err := l.network.Dial(ctx, address)
		if err != nil {
			return
		}
		defer raw.Close()
		defer context.AfterFunc(ctx, func() { raw.Close() })()
		conns[i] = respclient.NewConn(raw)
	}
	events, queries := conns[0], conns[1]
	if reply, err := events.Do(ctx, "SUBSCRIBE", "+switch-master"); err != nil || reply.Kind == respclient.Error {
		return
	}
	for i := range sentinelNames {
		reply, err := queries.Do(ctx, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", fmt.Sprint(i))
		if err != nil || len(reply.Items) == 0 {
			return
		}
		l.mu.Lock()
		masters[fmt.Sprint(i)] = reply.Items[0].Text
		l.mu.Unlock()
	}
	for {
		message, err := events.Receive()
		if err != nil || message.Kind == respclient.Error {
			return
		}
		l.mu.Lock()
		if event := strings.Fields(message.Items[2].Text); masters[event[0]] != "" {
			masters[event[0]] = event[3]
			l.switches++
		}
		l.mu.Unlock()
	}
}

func (l *sentinelLoad) Settle(context.Context, *workload.World) error {
	time.Sleep(sentinelQuiet)
	before := l.Counts()
	time.Sleep(sentinelQuiet / 3)
	l.stop()
	l.listeners.Wait()
	if !maps.Equal(before, l.Counts()) {
		return fmt.Errorf("masters changed without a fault: %v, then %v", before, l.Counts())
	}
	for _, masters := range l.masters {
		if len(masters) != sentinelNames || !maps.Equal(masters, l.masters[0]) {
			return fmt.Errorf("the listeners do not agree on all masters: %v", l.masters)
		}
	}
	return nil
}

func (l *sentinelLoad) Counts() map[string]int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return map[string]int{"+switch-master": l.switches}
}
