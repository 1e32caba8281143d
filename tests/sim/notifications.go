package sim

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/tests/respclient"
	"github.com/ringfort/ringfort/tests/workload"
)

// notifiedClients is the name of notificationLoad.
const notifiedClients = "notifications"

const (
	expiryPause = 20 * time.Millisecond
	// expiringSlots is how many hash tags the keys have in turn.
	expiringSlots = 8
	// notificationQuiet exceeds the time in which watches reconnect and the last keys expire.
	notificationQuiet = 15 * time.Second
)

// notificationLoad writes numbered keys with a short TTL, and keeps a subscriber on each node. No subscription
// may hear of a key twice. If it has heard of a key, or is never disconnected, it must also have heard of the
// earlier ones in that slot that were written after it was confirmed (KN1).
type notificationLoad struct {
	network workload.Network
	stop    context.CancelFunc
	running sync.WaitGroup

	mu            sync.Mutex
	acknowledged  []bool // by the number of the key, including the write in progress
	subscriptions []*subscription
}

type subscription struct {
	firstKey     int // the first whose write began after the confirmation
	heard        map[int]int
	disconnected bool
}

func (l *notificationLoad) Work(_ *workload.World, stop <-chan struct{}) {
	var ctx context.Context
	ctx, l.stop = context.WithCancel(context.Background())
	addresses := l.network.Addresses(workload.Redis)
	l.connect(ctx, addresses[0], turnOnNotifications)
	for _, address := range addresses {
		l.running.Go(func() {
			for clock.Sleep(ctx, time.Second/4) == nil {
				l.connect(ctx, address, l.listen)
			}
		})
	}
	writing, stopWriting := context.WithCancel(ctx)
	defer stopWriting()
	l.running.Go(func() {
		for i := 0; clock.Sleep(writing, expiryPause) == nil; i++ {
			l.connect(writing, addresses[i%len(addresses)], l.write)
		}
	})
	<-stop
}

func (l *notificationLoad) connect(ctx context.Context, address string, use func(context.Context, *respclient.Conn)) {
	dialing, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	raw, err := l.network.Dial(dialing, address)
	if err != nil {
		return
	}
	defer raw.Close()
	defer context.AfterFunc(ctx, func() { raw.Close() })()
	use(ctx, respclient.NewConn(raw))
}

// turnOnNotifications precedes the faults. If it fails, Settle finds that no key has expired.
func turnOnNotifications(ctx context.Context, conn *respclient.Conn) {
	_, _ = conn.Do(ctx, "CONFIG", "SET", "notify-keyspace-events", "Ex")
}

func (l *notificationLoad) write(ctx context.Context, conn *respclient.Conn) {
	for ok := true; ok; ok = ok && clock.Sleep(ctx, expiryPause) == nil {
		l.mu.Lock()
		n := len(l.acknowledged)
		l.acknowledged = append(l.acknowledged, false)
		l.mu.Unlock()
		attempt, cancel := context.WithTimeout(ctx, time.Second)
		reply, err := conn.Do(attempt, "SET", fmt.Sprintf("{%d}%d", n%expiringSlots, n), "v", "PX", "700")
		cancel()
		ok = err == nil && reply.Kind != respclient.Error
		l.mu.Lock()
		l.acknowledged[n] = ok
		l.mu.Unlock()
	}
}

func (l *notificationLoad) listen(ctx context.Context, conn *respclient.Conn) {
	if reply, err := conn.Do(ctx, "SUBSCRIBE", "__keyevent@0__:expired"); err != nil || reply.Kind == respclient.Error {
		return
	}
	l.mu.Lock()
	s := &subscription{firstKey: len(l.acknowledged), heard: make(map[int]int)}
	l.subscriptions = append(l.subscriptions, s)
	l.mu.Unlock()
	for {
		message, err := conn.Receive()
		if err != nil {
			s.disconnected = ctx.Err() == nil
			return
		}
		_, number, _ := strings.Cut(message.Items[2].Text, "}")
		if n, err := strconv.Atoi(number); err == nil {
			s.heard[n]++
		}
	}
}

func (l *notificationLoad) Settle(context.Context, *workload.World) (err error) {
	time.Sleep(notificationQuiet)
	l.stop()
	l.running.Wait()
	for i, s := range l.subscriptions {
		if problem := s.check(l.acknowledged); problem != nil {
			err = errors.Join(err, fmt.Errorf("subscription %d: %w", i, problem))
		}
	}
	if counts, nodes := l.Counts(), len(l.network.Addresses(workload.Redis)); counts["connected"] != nodes || counts["expired"] == 0 {
		err = errors.Join(err, fmt.Errorf("the subscribers of %d nodes ended with %v", nodes, counts))
	}
	return err
}

func (s *subscription) check(acknowledged []bool) error {
	var latest [expiringSlots]int
	for n, times := range s.heard {
		if times > 1 {
			return fmt.Errorf("it heard of key %d %d times", n, times)
		}
		if acknowledged[n] { // a write in doubt may have been applied out of turn
			latest[n%expiringSlots] = max(latest[n%expiringSlots], n)
		}
	}
	for n := s.firstKey; n < len(acknowledged); n++ {
		if due := !s.disconnected || n < latest[n%expiringSlots]; due && acknowledged[n] && s.heard[n] == 0 {
			return fmt.Errorf("it missed key %d", n)
		}
	}
	return nil
}

func (l *notificationLoad) Counts() map[string]int {
	counts := make(map[string]int)
	for _, s := range l.subscriptions {
		counts["expired"] += len(s.heard)
		if s.disconnected {
			counts["disconnected"]++
		} else {
			counts["connected"]++
		}
	}
	return counts
}
