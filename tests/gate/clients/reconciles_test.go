package clients

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/failpoint"
	"github.com/ringfort/ringfort/node/nodetest"
)

// slowSender takes a millisecond for each message, so that the calls behind it share the next one.
type slowSender struct{ grpc.ClientStream }

func (s slowSender) SendMsg(m any) error {
	time.Sleep(time.Millisecond)
	return s.ClientStream.SendMsg(m)
}

func withSlowSends() client.Option {
	return client.WithDialOptions(grpc.WithChainStreamInterceptor(
		func(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
			stream, err := open(ctx, desc, cc, method, opts...)
			return slowSender{stream}, err
		}))
}

// A get is ordered before a transaction that locks its key while it waits. The shard version in its answer
// can still include a put that follows that transaction, so it does not precede the moment of the get.
func TestRG9_TheShardVersionOfAGetIsNoFloorForIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, stalls := t.Context(), make(chan chan struct{}, 1)
		points := new(failpoint.Set)
		points.Hook(func(place failpoint.Name) {
			if place == failpoint.TxnCommitted {
				<-<-stalls
			}
		})
		c := nodetest.Start(t, nodetest.Options{Nodes: 1, Shards: 2, Failpoints: func(int) *failpoint.Set { return points }})
		home, other := "{"+c.KeyOf(2)+"}", "{"+c.KeyOf(3)+"}"
		first, second, unrelated := other+"first", other+"second", other+"unrelated"
		writer, reader := openApplication(t, c), openApplication(t, c, withSlowSends())
		reader.put(second, "old")
		var calls sync.WaitGroup
		defer calls.Wait()
		start := func(call func() error) {
			calls.Go(func() {
				if err := call(); err != nil {
					t.Error(err)
				}
			})
			synctest.Wait()
		}
		// commitAtHome leaves the key locked until resume is closed.
		commitAtHome := func(witness, key, value string) (resume chan struct{}) {
			resume = make(chan struct{})
			stalls <- resume
			start(func() error {
				_, err := writer.Txn().Then(client.OpPut(witness, nil), client.OpPut(key, []byte(value))).Commit(ctx, client.CrossSlot())
				return err
			})
			time.Sleep(10 * time.Millisecond)
			if _, err := writer.Get(ctx, witness); err != nil {
				t.Error(err)
			}
			return resume
		}
		get := func(key string) func() error {
			return func() error {
				_, err := reader.Get(ctx, key)
				return err
			}
		}

		// The gets of the two locked keys share a message, so the node answers them together.
		resumeOld := commitAtHome(home+"0", first, "old")
		resumeUnrelated := commitAtHome(home+"1", unrelated, "")
		start(get(second)) // it occupies the sender
		start(get(unrelated))
		start(func() error {
			tx, err := reader.Begin(ctx)
			if err != nil {
				return err
			}
			defer tx.Rollback()
			earlier, err := tx.Get(first)
			if err != nil {
				return err
			}
			later, err := tx.Get(second)
			if errors.Is(err, client.ErrConflict) {
				return nil
			}
			if string(earlier.Value) == "old" && string(later.Value) == "new" {
				t.Errorf("the transaction has seen the second write without the first; its gets had the shard versions %d and %d",
					earlier.Served.ShardVersion, later.Served.ShardVersion)
			}
			return err
		})
		time.Sleep(10 * time.Millisecond)
		close(resumeOld)
		time.Sleep(10 * time.Millisecond)
		resumeNew := commitAtHome(home+"2", first, "new")
		writer.put(second, "new")
		close(resumeUnrelated)
		time.Sleep(10 * time.Millisecond)
		close(resumeNew)
	})
}
