package kvserver

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/internal/kverr"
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
		time.Sleep(clientmem.Patience - 4*time.Second + clientmem.Lag)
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
