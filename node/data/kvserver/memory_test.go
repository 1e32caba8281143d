package kvserver

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state/replica"
)

// separate returns the same server as seen through a connection of its own, with the smallest window.
func (e *env) separate() *env {
	conn := e.connect(grpc.WithStaticStreamWindowSize(64 << 10))
	e.t.Cleanup(func() { conn.Close() })
	return &env{t: e.t, server: e.server, raw: conn, client: kvv1.NewKVClient(conn)}
}

// getUnread makes a unary call and leaves its response unread.
func (e *env) getUnread(key string) grpc.ClientStream {
	call, err := e.raw.NewStream(context.Background(), &grpc.StreamDesc{}, kvv1.KV_Get_FullMethodName)
	if err == nil {
		err = call.SendMsg(&kvv1.GetRequest{Key: []byte(key)})
	}
	if err != nil {
		e.t.Fatal(err)
	}
	synctest.Wait()
	return call
}

func TestP9_UnreadResponsesOfCallsAreChargedAndEvicted(t *testing.T) {
	small := func(o *Options) { o.Limits.MaxClientMemory = 16 * mib }
	inBubble(t, small, func(e *env) {
		quick := e.open()
		quick.do(put(0, "foo", string(make([]byte, mib-1024))))

		// While memory is plentiful, a client may take its time.
		call := e.separate().getUnread("foo")
		time.Sleep(time.Minute)
		if held := e.server.MemoryInUse(); held != mib {
			t.Errorf("%d bytes are charged for a response of 1 MiB", held)
		}
		if err := call.RecvMsg(&kvv1.GetResponse{}); err != nil {
			t.Fatal(err)
		}

		// Reading the newer responses does not excuse a client for the older ones.
		slow := e.separate()
		for range 10 {
			slow.getUnread("foo")
		}
		for range 4 {
			time.Sleep(time.Second)
			if err := slow.getUnread("foo").RecvMsg(&kvv1.GetResponse{}); err != nil {
				t.Fatal(err)
			}
		}
		for range 30 {
			slow.getUnread("foo")
		}
		if held := e.server.MemoryInUse(); held < 11*mib || held > 12*mib {
			t.Errorf("%d bytes are charged", held)
		}
		wantKind(t, quick.do(put(1, "bar", "v"))[1], kverr.None, "")
		time.Sleep(clientmem.ScarceWait - 4*time.Second + clientmem.Lag)
		if held := e.server.MemoryInUse(); held != 0 {
			t.Errorf("%d bytes are still charged", held)
		}
		wantKind(t, quick.do(get(2, "foo"))[2], kverr.None, "")
	})
}

// Such a connection always has a response that is not sent yet, but none for long.
func TestABusyConnectionIsNotEvicted(t *testing.T) {
	small := func(o *Options) { o.Limits.MaxClientMemory = 16 * mib }
	inBubble(t, small, func(e *env) {
		e.open().do(put(0, "foo", string(make([]byte, 200<<10))))
		e.server.memory.Adjust(9 * mib)
		defer e.server.memory.Adjust(-9 * mib)
		busy := e.separate()
		previous := busy.getUnread("foo")
		for range 20 {
			next := busy.getUnread("foo")
			time.Sleep(time.Second)
			if err := previous.RecvMsg(&kvv1.GetResponse{}); err != nil {
				t.Fatal(err)
			}
			previous = next
		}
	})
}

func TestP9_ValuesAreChargedBeforeTheirCallersRun(t *testing.T) {
	s := &Server{}
	s.memory = clientmem.NewPool(4*mib, nil)
	value, served := make([]byte, mib), 0
	var waiters []*waiter
	for range 10 {
		w := s.newWaiter(2)
		w.deliver(delivery{answers: []kvv1.Answer{{Value: value}}, reads: true})
		waiters = append(waiters, w)
	}
	for _, w := range waiters {
		if a := &(<-w.deliveries).answers[0]; a.Value != nil {
			served++
		} else {
			wantKind(t, a, kverr.Overloaded, "--max-client-memory")
		}
		w.close()
	}
	waiters[0].deliver(delivery{answers: []kvv1.Answer{{Value: value}}, reads: true}) // its caller has left
	if served != 4 || s.MemoryInUse() != 0 {
		t.Errorf("%d values were kept, and %d bytes are left", served, s.MemoryInUse())
	}
}

func TestP9_AnAnsweredReadDoesNotKeepItsValues(t *testing.T) {
	inBubble(t, nil, func(e *env) {
		var round []*replica.Read
		var value weak.Pointer[byte]
		e.upper.onRead = func(r *replica.Read) {
			data := make([]byte, mib)
			round, value = append(round, r), weak.Make(&data[0])
			r.Done([]replica.Value{{Found: true, Version: 9, Data: data}}, 9, nil)
		}
		wantKind(t, e.server.ServeOperation(context.Background(), get(1, "foo")), kverr.None, "")
		if runtime.GC(); value.Value() != nil {
			t.Error("the value stays in memory for as long as the group refers to the read")
		}
		runtime.KeepAlive(round)
	})
}

// sendUnfinished sends all but the end of a put of 1 MiB, and returns how much of it the server has taken.
func (e *env) sendUnfinished() (sent int) {
	conn, err := e.listener.Dial()
	if err != nil {
		e.t.Error(err)
		return 0
	}
	e.t.Cleanup(func() { conn.Close() })
	go io.Copy(io.Discard, conn)
	var headers bytes.Buffer
	encoder, frames := hpack.NewEncoder(&headers), http2.NewFramer(conn, nil)
	for _, h := range [][2]string{{":method", "POST"}, {":scheme", "http"}, {":path", kvv1.KV_Put_FullMethodName}, {":authority", "node"}, {"content-type", "application/grpc"}} {
		_ = encoder.WriteField(hpack.HeaderField{Name: h[0], Value: h[1]})
	}
	_, err = io.WriteString(conn, http2.ClientPreface)
	err = errors.Join(err, frames.WriteSettings(),
		frames.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: headers.Bytes(), EndHeaders: true}),
		frames.WriteData(1, false, binary.BigEndian.AppendUint32([]byte{0}, mib)))
	time.Sleep(time.Microsecond) // for the window to open
	for chunk := make([]byte, 16<<10); err == nil && sent < mib-len(chunk); sent += len(chunk) {
		err = frames.WriteData(1, false, chunk)
	}
	return sent
}

func TestP9_UnfinishedRequestsAreBoundedAndEvicted(t *testing.T) {
	small := func(o *Options) { o.Limits.MaxClientMemory = 16 * mib }
	inBubble(t, small, func(e *env) {
		quick := e.open()
		taken := make(chan int, 20)
		var senders sync.WaitGroup
		for range cap(taken) {
			senders.Go(func() { taken <- e.sendUnfinished() })
			time.Sleep(time.Millisecond)
		}
		if held := e.server.MemoryInUse(); len(taken) != 11 || held < 11*mib || held > 12*mib {
			t.Errorf("%d requests were read, and %d bytes are charged", len(taken), held)
		}
		wantKind(t, quick.do(put(1, "bar", "v"))[1], kverr.None, "")

		// A large request of another client is delayed until the stalled ones are evicted.
		time.Sleep(time.Second)
		start := time.Now()
		wantKind(t, quick.do(put(2, "bar", string(make([]byte, mib))))[2], kverr.None, "")
		if took := time.Since(start); took < time.Second || took > clientmem.ScarceWait {
			t.Errorf("the request took %v", took)
		}
		senders.Wait()
	})
}
