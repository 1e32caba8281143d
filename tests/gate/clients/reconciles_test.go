package clients

import (
	"context"
	"errors"
	"iter"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/node/nodetest"
)

// slowSender takes some time for each message, so that the calls behind it share the next one.
type slowSender struct {
	grpc.ClientStream
	delay time.Duration
}

func (s slowSender) SendMsg(m any) error {
	time.Sleep(s.delay)
	return s.ClientStream.SendMsg(m)
}

// withSlowSends applies to the node at an address, or to all nodes if that is empty.
func withSlowSends(address string, delay time.Duration) client.Option {
	return client.WithDialOptions(grpc.WithChainStreamInterceptor(
		func(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
			stream, err := open(ctx, desc, cc, method, opts...)
			if !strings.HasSuffix(cc.Target(), address) {
				return stream, err
			}
			return slowSender{stream, delay}, err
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
		writer, reader := openApplication(t, c), openApplication(t, c, withSlowSends("", time.Millisecond))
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

// Each shard is on its own node, and one node gets its requests late. Every write changes all keys of the range.
func TestRG8_RG9_ViewsOfSeveralNodesShowOneMoment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Shards: 3, ReplicationFactor: 1, Latency: 500 * time.Microsecond, WrapDisk: nodetest.BenchmarkDisk})
		ctx, writer, reader := t.Context(), openApplication(t, c), openApplication(t, c, withSlowSends(c.Servers[0].Address(), 20*time.Millisecond))
		var keys []string
		var adds []client.Op
		for i := range 20 {
			keys, adds = append(keys, account(i)), append(adds, client.OpAdd(account(i), 1))
		}
		write := func() {
			if _, err := writer.Txn().Then(adds...).Commit(ctx, client.CrossSlot()); err != nil {
				t.Error(err)
			}
		}
		write()
		var writes sync.WaitGroup
		var done atomic.Bool
		defer writes.Wait()
		defer done.Store(true)
		writes.Go(func() {
			for !done.Load() {
				write()
			}
		})
		scan := func(name string, items iter.Seq2[client.Item, error]) error {
			values := make(map[string]bool)
			for item, err := range items {
				if err != nil {
					return err
				}
				values[string(item.Value)] = true
			}
			if len(values) != 1 {
				t.Errorf("%s has seen %v", name, values)
			}
			return nil
		}

		opening, cancel := context.WithTimeout(ctx, 2*time.Second)
		defer cancel()
		snap, err := reader.Snapshot(opening, busyDir)
		if err != nil {
			t.Fatal(err)
		}
		tx, err := reader.Begin(ctx)
		if err != nil {
			t.Fatal(err)
		}
		err = errors.Join(scan("a snapshot", snap.Scan(ctx, busyDir)), scan("a transaction", tx.Scan(busyDir)), snap.Close(), tx.Commit())
		if err != nil {
			t.Error(err)
		}

		// The second run of each View has snapshots that were checked only for a quiet range.
		for _, read := range []func(*client.Tx) error{
			func(tx *client.Tx) error { return scan("the scan of a View", tx.Scan(busyDir)) },
			func(tx *client.Tx) error {
				results, err := tx.GetMany(keys...)
				if err != nil {
					return err
				}
				return scan("the GetMany of a View", func(yield func(client.Item, error) bool) {
					for _, r := range results {
						if !yield(r.Item, r.Err) {
							return
						}
					}
				})
			},
		} {
			runs := 0
			err := reader.View(ctx, func(tx *client.Tx) error {
				runs++
				if runs > 1 {
					return read(tx)
				}
				_, countErr := tx.Count(client.Prefix("quiet/"))
				writer.put("quiet/key", "")
				_, getErr := tx.Get("quiet/key")
				return errors.Join(countErr, getErr)
			}, client.ConsistentReads())
			if err != nil || runs < 2 {
				t.Errorf("after %d runs: %v", runs, err)
			}
		}
	})
}

func TestRG9_AGetManyOfOneShardTakesOneRoundBesideTransfers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Shards: 1, Latency: 500 * time.Microsecond, WrapDisk: nodetest.BenchmarkDisk})
		writer, reader := openApplication(t, c), openApplication(t, c)
		reader.put("unrelated", "") // it finds the leader
		ctx, stop := context.WithCancel(t.Context())
		var writers sync.WaitGroup
		defer writers.Wait()
		defer stop()
		for range 4 {
			writers.Go(func() {
				for ctx.Err() == nil {
					_, _ = writer.Txn().Then(client.OpAdd("a", 1), client.OpAdd("b", 1)).Commit(ctx, client.CrossSlot())
				}
			})
		}
		const calls = 50
		before := reader.Stats().Operations
		var last []client.GetResult
		for range calls {
			var err error
			last, err = reader.GetMany(ctx, []string{"a", "b", "absent"})
			if err != nil || string(last[0].Item.Value) != string(last[1].Item.Value) {
				t.Fatalf("got %+v: %v", last, err)
			}
		}
		if sent := reader.Stats().Operations - before; sent != 3*calls || last[0].Err != nil {
			t.Errorf("%d calls have sent %d gets, and the last has got %+v", calls, sent, last)
		}
	})
}
