package stalls

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/node/nodetest"
)

const uplinkRate = 128 << 10

type slowUplink struct{ net.Conn }

func (s slowUplink) Write(p []byte) (int, error) {
	time.Sleep(time.Duration(len(p)) * time.Second / uplinkRate)
	return s.Conn.Write(p)
}

func TestHN3_ALargeWriteOnASlowLineIsSentOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, layout{3, 3, 1})
		dial := func(ctx context.Context, address string) (net.Conn, error) {
			conn, err := c.Dial(ctx, address)
			return slowUplink{conn}, err
		}
		kv, err := client.Open(t.Context(), c.endpoints(), client.WithDialer(dial), client.WithClock(clock.NewVirtual()))
		c.must(err)
		defer time.Sleep(time.Second) // for the last writes of the connections
		defer kv.Close()
		_, err = kv.Put(t.Context(), "k", make([]byte, uplinkRate*3/2))
		if retries := kv.Stats().Retries; err != nil || retries != 0 {
			t.Errorf("%d retries: %v", retries, err)
		}
	})
}

// The victim is the slowest replica, so only the occasional get that measures it again would go there.
func TestNearestGetsAvoidAnUnusedReplicaThatHasFallenSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, layout{3, 3, 1})
		dial := func(ctx context.Context, address string) (net.Conn, error) {
			conn, err := c.Dial(ctx, address)
			if err != nil || address != c.victim.Address() {
				return conn, err
			}
			return slowUplink{conn}, nil
		}
		kv, err := client.Open(t.Context(), c.endpoints(), client.WithDialer(dial), client.WithClock(clock.NewVirtual()))
		c.must(err)
		defer time.Sleep(time.Second) // for the last writes of the connections
		defer kv.Close()
		k := &caller{row: row{name: "get"}, deadline: longDeadline, call: reading(c, kv, "", client.Any(), client.Nearest())}
		k.run(2 * warmUp)
		c.cut([]int{nodetest.Outside}, []int{nodetest.Outside})
		faultAt := time.Now()
		k.checkRecovery(c, faultAt, k.run(6*time.Second)) // enough gets to measure each replica again
	})
}

func TestADistantNodeIsNotDegraded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Shards: 1, Production: true, Latency: 105 * time.Millisecond})
		time.Sleep(5 * time.Second)
		stream, err := c.Client(t, 0).Stream(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		frame := &kvv1.ClientFrame{Hello: &kvv1.ClientHello{Format: 1, RoutesOnDemand: true}}
		for range 20 {
			_ = stream.Send(frame) // Recv reports the error
			if answer, err := stream.Recv(); err != nil || answer.Health == nil || answer.Health.Degraded {
				t.Fatalf("got %v, %v", answer.GetHealth(), err)
			}
			frame = &kvv1.ClientFrame{Ping: true}
		}
	})
}
