package kvserver

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state/replica"
)

// flood asks for n operations in frames of a hundred, each frame followed by one for
// the lower shard if there are such, and waits for no answer.
func flood(c *conn, n int, op func(id uint64) *kvv1.Operation, others ...*kvv1.Operation) {
	go func() {
		for id := uint64(1_000_000); id < uint64(1_000_000+n); id += 100 {
			frame := &kvv1.ClientFrame{}
			for i := range uint64(100) {
				frame.Operations = append(frame.Operations, op(id+i))
			}
			if c.rpc.Send(frame) != nil {
				return
			}
			if len(others) > 0 {
				if c.rpc.Send(&kvv1.ClientFrame{Operations: others[:1]}) != nil {
					return
				}
				others = others[1:]
			}
		}
	}()
}

// P8: a shard that never answers does not hold up others on the same stream, however
// much it is asked and whether operations or bytes are what is full; it is refused
// beyond its share, with a hint, and served again when it answers.
func TestP8_ADeafShardLeavesItsStreamToOthers(t *testing.T) {
	for _, c := range []struct {
		name string
		op   func(id uint64) *kvv1.Operation
	}{
		{"operations", func(id uint64) *kvv1.Operation { return put(id, "foo", "v") }},
		{"bytes", func(id uint64) *kvv1.Operation { return put(id, "foo", string(make([]byte, 10_000))) }},
		{"reads", func(id uint64) *kvv1.Operation { return get(id, "foo") }},
	} {
		t.Run(c.name, func(t *testing.T) {
			inBubble(t, nil, func(e *env) {
				writes, reads := make(chan *replica.Write, 10_000), make(chan *replica.Read, 10_000)
				e.upper.onWrite = func(w *replica.Write) { writes <- w }
				e.upper.onRead = func(r *replica.Read) { reads <- r }
				s := e.open()
				var others []*kvv1.Operation
				for id := range uint64(50) {
					others = append(others, put(2*id, "bar", "v"), get(2*id+1, "bar"))
				}
				flood(s, 10_000, c.op, others...)
				start, served, refused := time.Now(), 0, 0
				take := func() {
					for _, a := range s.recv().Answers {
						if a.Id < 1_000_000 {
							wantKind(t, a, kverr.None, "")
							served++
							continue
						}
						wantKind(t, a, kverr.Overloaded, "is responding slowly")
						if a.Error.RetryAfterUs == 0 || a.Error.Shard != 3 {
							t.Fatalf("refused with %v", a.Error)
						}
						refused++
					}
					if t.Failed() {
						t.FailNow()
					}
					synctest.Wait()
				}
				for served < len(others) {
					take()
				}
				if took := time.Since(start); took > maxQuotaWait {
					t.Errorf("the others waited %v", took)
				}
				a := e.box().account()
				for ; refused+a.shareOps < 10_000; a = e.box().account() {
					take()
				}
				l := e.server.Limits()
				if a.shareOps > l.MaxInFlightOps/2 || a.shareBytes > l.MaxInFlightBytes/2 {
					t.Errorf("it has %d operations and %d bytes of the stream", a.shareOps, a.shareBytes)
				}
				for len(writes) > 0 {
					e.upper.apply(<-writes)
				}
				e.upper.serveAll()
				for len(reads) > 0 {
					e.upper.Get(<-reads)
				}
				s.answers(a.shareOps)
				wantKind(t, s.do(put(7, "foo", "v"))[7], kverr.None, "")
				synctest.Wait()
				if got := e.box().account(); got != (account{}) {
					t.Errorf("left in flight: %+v", got)
				}
			})
		})
	}
}

// P8: neither do callers who give up sooner than the stream does, one after the other.
func TestP8_HastyCallersOfADeafShardHoldNobodyUp(t *testing.T) {
	inBubble(t, nil, func(e *env) {
		writes := make(chan *replica.Write, 10_000)
		e.upper.onWrite = func(w *replica.Write) { writes <- w }
		s := e.open()
		var all []*kvv1.Operation // that the deaf shard may have
		for id := range e.server.Limits().MaxInFlightOps / 2 {
			all = append(all, put(1_000_000+uint64(id), "foo", "v"))
		}
		s.ops(all...)
		synctest.Wait()
		start := time.Now()
		const hasty = 20
		go func() {
			for id := range uint64(hasty) {
				late := put(2*id, "foo", "v")
				late.TimeLeftUs = uint64(maxQuotaWait/5) / 1000
				s.ops(late)
				s.ops(put(2*id+1, "bar", "v"))
			}
		}()
		for id, a := range s.answers(2 * hasty) {
			if id%2 == 1 {
				wantKind(t, a, kverr.None, "")
			} else if got := kindIn(a); got != kverr.Deadline && got != kverr.Overloaded {
				t.Errorf("a hasty caller got %v", a)
			}
		}
		if took := time.Since(start); took > 2*maxQuotaWait {
			t.Errorf("the others waited %v", took)
		}
		for len(writes) > 0 {
			e.upper.apply(<-writes)
		}
	})
}

// A shard that is alone and takes its time is waited for, not refused: its client
// gets all it can do.
func TestAShardThatAnswersIsWaitedFor(t *testing.T) {
	inBubble(t, nil, func(e *env) {
		work := make(chan *replica.Write, 10_000)
		e.upper.onWrite = func(w *replica.Write) { work <- w }
		go func() {
			for w := range work {
				time.Sleep(maxQuotaWait / 5)
				e.upper.apply(w)
			}
		}()
		s := e.open()
		flood(s, 30_000, func(id uint64) *kvv1.Operation { return put(id, "foo", "v") })
		for id, a := range s.answers(30_000) {
			if kindIn(a) != kverr.None {
				t.Fatalf("operation %d: %v", id, a)
			}
		}
		close(work)
	})
}

// Several deaf shards leave room as well, and it never runs out.
func TestP8_ManyDeafShardsLeaveRoom(t *testing.T) {
	s := &Server{limits: Limits{}.withDefaults()}
	s.memory = clientmem.NewPool(s.limits.MaxClientMemory, nil)
	var b outbox
	b.init(s, nil)
	for n := 1; n <= 12; n++ {
		of := b.quotaLocked(0)
		*of = shardQuota{}
		for b.reserveLocked(of, 1, 512) == withinQuota {
		}
		delete(b.mu.quotas, 0)
		if free := b.maxOps - b.mu.ops; free < b.maxOps>>n {
			t.Fatalf("%d deaf shards leave %d operations", n, free)
		}
	}
}

// A client that takes no answers is not refused, it is not read from: refusals would
// only be more answers.
func TestUnreadAnswersAreNoReasonToRefuse(t *testing.T) {
	small := func(o *Options) { o.Limits.MaxInFlightOps, o.Limits.MaxOpsPerFrame = 100, 10 }
	inBubble(t, small, func(e *env) {
		gate := make(chan struct{})
		rpc := serveFake(e.server, func(f *kvv1.ServerFrame) error {
			if len(f.Answers) > 0 {
				<-gate
			}
			for _, a := range f.Answers {
				wantKind(t, a, kverr.None, "")
			}
			return nil
		})
		go func() {
			for id := range uint64(300) {
				rpc.in <- &kvv1.ClientFrame{Operations: []*kvv1.Operation{put(id, "foo", "v")}}
			}
			close(rpc.in)
		}()
		time.Sleep(20 * maxQuotaWait)
		if got := e.box().account(); got.ops != 100 || got.asked != 0 {
			t.Errorf("in flight: %+v", got)
		}
		close(gate)
		if err := <-rpc.ended; err != nil {
			t.Error(err)
		}
	})
}

const mib = 1 << 20

// P9, over gRPC: many clients that ask and read nothing hold no more together than
// a node allows, until they are cut; another client is served all the while, and
// afterwards nothing is held.
func TestP9_SlowClientsTogetherAreBounded(t *testing.T) {
	small := func(o *Options) { o.Limits.MaxClientMemory, o.Limits.MaxInFlightBytes = 16*mib, 8*mib }
	inBubble(t, small, func(e *env) {
		quick := e.open()
		value := string(make([]byte, 256<<10))
		quick.do(put(0, "foo", value))
		most := 0
		for range 12 {
			slow := e.separate().open()
			go func() { // as much as flow control lets it, without ever reading
				for slow.rpc.Send(&kvv1.ClientFrame{Operations: []*kvv1.Operation{get(1, "foo")}}) == nil {
				}
			}()
		}
		served, refused := 0, 0
		for start := time.Now(); time.Since(start) < 25*time.Second; time.Sleep(500 * time.Millisecond) {
			synctest.Wait()
			most = max(most, e.server.MemoryInUse())
			for id, a := range quick.do(put(1, "bar", "v"), get(2, "bar"), get(3, "foo")) {
				switch kind := kindIn(a); {
				case kind == kverr.None:
					served++
				case kind == kverr.Overloaded && a.Error.RetryAfterUs > 0:
					refused++
				default:
					t.Errorf("operation %d of the quick client: %v", id, a)
				}
			}
		}
		if most > 16*mib || most < 6*mib {
			t.Errorf("the clients held %d bytes at most", most)
		}
		if served < 140 || refused > served/10 {
			t.Errorf("the quick client was served %d times, refused %d times", served, refused)
		}
		time.Sleep(20 * time.Second) // they are cut
		if got := e.server.Counters(); got.Streams != 1 || got.Stalled+e.server.memory.Evictions() < 12 {
			t.Errorf("%d streams, %d cut, %d evicted", got.Streams, got.Stalled, e.server.memory.Evictions())
		}
		time.Sleep(clientmem.MaxWait) // gRPC keeps their last frames until their connections are closed
		if held := e.server.MemoryInUse(); held != 0 {
			t.Errorf("%d bytes are held by nobody", held)
		}
	})
}

// At the bound a client with nothing under way is refused with a hint, by stream and
// by call; it neither hangs nor is cut, and is served when there is room.
func TestP9_AtTheBoundOfANodeClientsAreRefused(t *testing.T) {
	small := func(o *Options) { o.Limits.MaxClientMemory, o.Limits.MaxInFlightBytes = 8*mib, 8*mib }
	inBubble(t, small, func(e *env) {
		stuck := make(chan *replica.Write, 100)
		e.upper.onWrite = func(w *replica.Write) { stuck <- w }
		value := string(make([]byte, mib/4))
		c := e.open()
		for id := range uint64(2) {
			c.ops(put(id, "foo", value))
		}
		synctest.Wait()
		if len(stuck) != 2 {
			t.Fatalf("%d writes were taken", len(stuck))
		}
		e.server.memory.Adjust(8*mib - e.server.MemoryInUse()) // others
		other := e.open()
		a := other.do(put(1, "bar", "v"), get(2, "bar"))
		for id := range uint64(2) {
			wantKind(t, a[id+1], kverr.Overloaded, "--max-client-memory limit")
			if a[id+1].Error.RetryAfterUs == 0 {
				t.Error("no hint")
			}
		}
		_, err := e.client.Put(context.Background(), &kvv1.PutRequest{Key: []byte("bar"), Value: []byte("v")})
		var ke *kverr.Error
		if err := wire.ErrorFromStatus(err, wire.MaybeSent); !errors.As(err, &ke) || ke.Kind != kverr.Overloaded || ke.RetryAfter == 0 {
			t.Errorf("a call: %v", err)
		}
		if got := e.server.ServeOperation(context.Background(), get(1, "bar")); kindIn(got) != kverr.Overloaded {
			t.Errorf("a forwarded operation: %v", got)
		}
		if got := e.server.Counters(); got.RefusedForMemory != 3 || got.Overloaded != 4 {
			t.Errorf("%+v", got)
		}
		e.server.memory.Adjust(2*mib - 8*mib)
		wantKind(t, other.do(put(3, "bar", "v"))[3], kverr.None, "")
		e.upper.apply(<-stuck)
		e.upper.apply(<-stuck)
		c.answers(2)
		synctest.Wait()
		if held := e.server.MemoryInUse(); held != 2*mib-(2*(mib/4+3+opOverhead)) {
			t.Errorf("%d bytes are held", held)
		}
		e.server.memory.Adjust(-e.server.MemoryInUse())
	})
}

// A stream may hold an eighth of what is free: then it is not read from, and the
// others are.
func TestP8_AGreedyStreamLeavesRoom(t *testing.T) {
	small := func(o *Options) { o.Limits.MaxClientMemory, o.Limits.MaxInFlightBytes = 9*mib, 8*mib }
	inBubble(t, small, func(e *env) {
		held := make(chan *replica.Write, 1000)
		e.upper.onWrite = func(w *replica.Write) { held <- w }
		greedy := e.open()
		value := string(make([]byte, 64<<10))
		go func() {
			for greedy.rpc.Send(&kvv1.ClientFrame{Operations: []*kvv1.Operation{put(1, "foo", value)}}) == nil {
			}
		}()
		time.Sleep(clientmem.Lag / 2)                                               // after that, what it has sent ahead is charged too
		if got := e.server.MemoryInUse(); got > mib+2*len(value) || got < mib*3/4 { // one frame may be incomplete
			t.Errorf("one stream holds %d of 9 MiB", got)
		}
		wantKind(t, e.open().do(put(1, "bar", string(make([]byte, mib))))[1], kverr.None, "")
		greedy.cancel()
		synctest.Wait()
		for len(held) > 0 {
			e.upper.apply(<-held)
		}
	})
}

// A call is charged with its request, and with its value until it returns.
func TestCallsAreCharged(t *testing.T) {
	inBubble(t, nil, func(e *env) {
		stuck := make(chan *replica.Write, 1)
		e.upper.onWrite = func(w *replica.Write) { stuck <- w }
		done := make(chan error)
		go func() {
			_, err := e.client.Put(context.Background(), &kvv1.PutRequest{Key: []byte("foo"), Value: make([]byte, mib)})
			done <- err
		}()
		synctest.Wait()
		if got := e.server.MemoryInUse(); got != mib+3+opOverhead {
			t.Errorf("a call holds %d bytes", got)
		}
		e.upper.apply(<-stuck)
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		e.server.memory.Adjust(512*mib - mib/2) // room for the question, not for the answer
		_, err := e.client.Get(context.Background(), &kvv1.GetRequest{Key: []byte("foo")})
		if !errors.Is(wire.ErrorFromStatus(err, wire.Unsent), kverr.Overloaded) {
			t.Errorf("a value for which there is no room: %v", err)
		}
		e.server.memory.Adjust(mib/2 - 512*mib)
		if _, err := e.client.Get(context.Background(), &kvv1.GetRequest{Key: []byte("foo")}); err != nil {
			t.Error(err)
		}
		synctest.Wait()
		if got := e.server.MemoryInUse(); got != 0 {
			t.Errorf("%d bytes are left", got)
		}
	})
}

// A value for which the node has no room is left out, even the first of a stream.
func TestP9_ValuesBeyondTheBoundOfANodeAreShed(t *testing.T) {
	inBubble(t, nil, func(e *env) {
		e.upper.onRead = func(r *replica.Read) {
			values := make([]replica.Value, len(r.Keys))
			for i := range values {
				values[i] = replica.Value{Found: true, Version: 9, Data: make([]byte, mib)}
			}
			r.Done(values, 9, nil)
		}
		others := 384*mib - 3*mib // the last quarter is not for large values
		e.server.memory.Adjust(others)
		var ops []*kvv1.Operation
		for id := range uint64(10) {
			ops = append(ops, get(id, "foo"))
		}
		full := 0
		for _, a := range e.open().do(ops...) {
			if kindIn(a) == kverr.None {
				full++
			} else {
				wantKind(t, a, kverr.Overloaded, "")
			}
		}
		if full != 2 {
			t.Errorf("%d values of 1 MiB came, with room for 3 and their answers", full)
		}
		synctest.Wait()
		e.server.memory.Adjust(-others)
	})
}

// What is handed to gRPC while the stream is closed is taken off the account once.
func TestAClosedStreamGivesBackOnce(t *testing.T) {
	s := &Server{limits: Limits{MaxInFlightOps: 10, MaxInFlightBytes: mib}}
	s.memory = clientmem.NewPool(mib, nil)
	var b outbox
	b.init(s, nil)
	b.sendHello(&kvv1.ServerHello{})
	in := requestBatch{ops: []*kvv1.Operation{put(1, "foo", string(make([]byte, 1000))), put(2, "foo", string(make([]byte, 2000)))}}
	p := &routing{shards: []shardBatch{{shard: 3}}}
	for i, op := range in.ops {
		p.shards[0].add(i, op, 0, time.Time{})
	}
	if b.admit(p, in) {
		t.Fatal("not admitted")
	}
	of := p.shards[0].quota
	b.deliver(delivery{answers: make([]kvv1.Answer, 1), quota: of, charge: requestBytes(in.ops[0], 0)})
	var l outgoing
	b.take(&l)
	b.close()
	b.release(1, opOverhead)
	left := requestBytes(in.ops[1], 0)
	if got := s.MemoryInUse(); got != left {
		t.Errorf("%d bytes are held with one operation of %d under way", got, left)
	}
	b.deliver(delivery{answers: make([]kvv1.Answer, 1), quota: of, charge: left})
	if got := s.MemoryInUse(); got != 0 {
		t.Errorf("%d bytes are left", got)
	}
}

// There may be thousands of calls, each of some MiB: where there is no room for one it is
// not even decoded. This one could not be.
func TestP9_ACallIsRefusedBeforeItIsDecoded(t *testing.T) {
	inBubble(t, nil, func(e *env) {
		call := func() kverr.Kind {
			err := e.raw.Invoke(context.Background(), kvv1.KV_Put_FullMethodName, []byte{0xff}, nil, grpc.ForceCodecV2(rawCodec{}))
			return kverr.KindOf(wire.ErrorFromStatus(err, wire.MaybeSent))
		}
		room := int(e.server.limits.MaxClientMemory)
		e.server.memory.Adjust(room)
		if kind := call(); kind != kverr.Overloaded || e.server.Counters().RefusedForMemory != 1 {
			t.Errorf("without room: %v, %+v", kind, e.server.Counters())
		}
		e.server.memory.Adjust(-room)
		if kind := call(); kind == kverr.Overloaded || e.server.MemoryInUse() != 0 {
			t.Errorf("with room: %v, %d bytes are held", kind, e.server.MemoryInUse())
		}
	})
}

// A leader whose disk is almost full refuses the puts of a frame and applies its
// deletes; one whose disk is fuller refuses both. Reads go on.
func TestWritesAreRefusedOneByOneWithoutSpace(t *testing.T) {
	full := kverr.New(kverr.NoSpace, "no space left")
	for _, c := range []struct {
		name           string
		puts, deletes  error
		wantPut, wantD kverr.Kind
	}{
		{"low", full, nil, kverr.NoSpace, kverr.None},
		{"critical", full, full, kverr.NoSpace, kverr.NoSpace},
		{"ok", nil, nil, kverr.None, kverr.None},
	} {
		t.Run(c.name, func(t *testing.T) {
			inBubble(t, nil, func(e *env) {
				for _, g := range []*fakeGroup{e.lower, e.upper} {
					g.set(func() { g.noPuts, g.noDeletes = c.puts, c.deletes })
				}
				conn := e.open()
				answers := conn.do(put(1, "a", "v"), del(2, "a"), get(3, "a"), put(4, "b", "v"), del(5, "b"), get(6, "b"))
				for id, want := range map[uint64]kverr.Kind{
					1: c.wantPut, 2: c.wantD, 3: kverr.None, 4: c.wantPut, 5: c.wantD, 6: kverr.None,
				} {
					if got := kindIn(answers[id]); got != want {
						t.Errorf("operation %d: %v; want %v", id, got, want)
					}
				}
			})
		})
	}
}

func TestX5_NoWriteOvertakesOneThatItsPortWillRetry(t *testing.T) {
	for refusal, want := range map[kverr.Kind]kverr.Kind{kverr.Overloaded: kverr.Overloaded, kverr.NoSpace: kverr.None} {
		inBubble(t, nil, func(e *env) {
			e.lower.set(func() { e.lower.noPuts = kverr.New(refusal, "not now") })
			answers := e.serveBatch(time.Second, put(1, "bar", "v"), del(2, "bar"))
			if first, second := kindIn(answers[0]), kindIn(answers[1]); first != refusal || second != want {
				t.Errorf("got %v and then %v, want %v and %v", first, second, refusal, want)
			}
		})
	}
}
