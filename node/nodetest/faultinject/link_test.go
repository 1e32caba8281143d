package faultinject

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/testing/faults"
	"github.com/ringfort/ringfort/shardmap"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func newInjector() *Injector {
	return New(Options{Random: rand.New(rand.NewPCG(1, 2)), Exit: func(int) { panic("exit") }})
}

const peer = "127.0.0.1:7402"

// linked is a connection through an injector, and the peer's end of it.
func linked(t *testing.T) (i *Injector, near net.Conn, far net.Conn) {
	t.Helper()
	i = newInjector()
	t.Cleanup(func() {
		if err := i.Close(); err != nil {
			t.Error(err)
		}
	})
	near, far = dial(t, i)
	return i, near, far
}

func dial(t *testing.T, i *Injector) (near, far net.Conn) {
	t.Helper()
	near, err := i.Dial(func(context.Context, string) (net.Conn, error) {
		var raw net.Conn
		raw, far = net.Pipe()
		return raw, nil
	})(t.Context(), "localhost:7402")
	if err != nil {
		t.Fatal(err)
	}
	return near, far
}

func put(t *testing.T, i *Injector, l faults.Link) {
	t.Helper()
	if err := i.Put(faults.Set{Links: map[string]faults.Link{peer: l}}); err != nil {
		t.Fatal(err)
	}
}

// arrives reports what the other end gets within a time; it reads no more than want.
func arrives(t *testing.T, from net.Conn, want string, within time.Duration) bool {
	t.Helper()
	if err := from.SetReadDeadline(time.Now().Add(within)); err != nil {
		t.Fatal(err)
	}
	got := make([]byte, len(want))
	n, err := io.ReadFull(from, got)
	if err == nil && string(got) != want {
		t.Fatalf("got %q, want %q", got, want)
	}
	if err != nil && (n > 0 || !errors.Is(err, os.ErrDeadlineExceeded)) {
		t.Fatalf("%d bytes, %v", n, err)
	}
	return err == nil
}

func send(t *testing.T, c net.Conn, text string) {
	t.Helper()
	if _, err := c.Write([]byte(text)); err != nil {
		t.Error(err)
	}
}

// Bytes of a held direction arrive in order at the heal; the other way stays open.
func TestHoldIsOneWayAndLosesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		i, near, far := linked(t)
		send(t, near, "a")
		if !arrives(t, far, "a", time.Second) {
			t.Fatal("nothing arrives without a fault")
		}
		put(t, i, faults.Link{HoldOut: true})
		send(t, near, "b")
		send(t, near, "c")
		if arrives(t, far, "bc", time.Hour) {
			t.Error("held bytes arrive")
		}
		go send(t, far, "x")
		if !arrives(t, near, "x", time.Second) {
			t.Error("the way back is held too")
		}
		put(t, i, faults.Link{HoldIn: true})
		if !arrives(t, far, "bc", time.Second) {
			t.Error("held bytes do not arrive at the heal")
		}
		go send(t, far, "y")
		if arrives(t, near, "y", time.Hour) {
			t.Error("held bytes are read")
		}
		put(t, i, faults.Link{})
		if !arrives(t, near, "y", time.Second) {
			t.Error("held bytes are not read at the heal")
		}
		if s := i.Report().Struck; s.BytesHeldOut != 2 || s.BytesHeldIn != 1 {
			t.Errorf("%+v", s)
		}
	})
}

// A sender is held up once the bound is reached, and its deadline still counts.
func TestHeldBytesAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		i, near, far := linked(t)
		put(t, i, faults.Link{HoldOut: true})
		piece := bytes.Repeat([]byte("x"), 1<<20)
		var took int
		for {
			if err := near.SetWriteDeadline(time.Now().Add(time.Minute)); err != nil {
				t.Fatal(err)
			}
			n, err := near.Write(piece)
			if took += n; errors.Is(err, os.ErrDeadlineExceeded) {
				break
			} else if err != nil || took > 2*queueBytes {
				t.Fatalf("%d bytes taken, %v", took, err)
			}
		}
		if took < queueBytes {
			t.Errorf("only %d bytes taken", took)
		}
		put(t, i, faults.Link{})
		if n, err := io.CopyN(io.Discard, far, int64(took)); err != nil {
			t.Errorf("%d of %d bytes, %v", n, took, err)
		}
	})
}

// A peer behind a hold hears of the end of a connection at the heal only, after what
// was written before it.
func TestTheEndIsHeldToo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		i, near, far := linked(t)
		put(t, i, faults.Link{HoldOut: true})
		send(t, near, "last")
		if err := near.Close(); err != nil {
			t.Fatal(err)
		}
		if _, err := near.Write([]byte("x")); !errors.Is(err, net.ErrClosed) {
			t.Errorf("written after the close: %v", err)
		}
		if _, err := near.Read(make([]byte, 1)); !errors.Is(err, net.ErrClosed) {
			t.Errorf("read after the close: %v", err)
		}
		if arrives(t, far, "last", time.Hour) {
			t.Error("held bytes arrive")
		}
		if len(i.Report().Connections) != 0 {
			t.Error("a closed connection counts")
		}
		put(t, i, faults.Link{})
		if err := far.SetReadDeadline(time.Time{}); err != nil {
			t.Fatal(err)
		}
		if got, err := io.ReadAll(far); string(got) != "last" || err != nil {
			t.Errorf("%q, %v", got, err)
		}
	})
}

// The end alone is held as well, also by a delay.
func TestAnEndWithoutBytesIsHeld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, l := range []faults.Link{{HoldOut: true}, {DelayMS: 60_000}} {
			i, near, far := linked(t)
			put(t, i, l)
			if err := near.Close(); err != nil {
				t.Fatal(err)
			}
			if arrives(t, far, "x", time.Minute-time.Millisecond) {
				t.Error("something arrives")
			}
			if err := far.SetReadDeadline(time.Time{}); err != nil { // a closed pipe would refuse this
				t.Fatal(err)
			}
			put(t, i, faults.Link{})
			if _, err := far.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
				t.Errorf("%+v: %v", l, err)
			}
		}
	})
}

func TestDialsWaitForTheHeal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		i, _, _ := linked(t)
		dialled := 0
		dial := i.Dial(func(context.Context, string) (net.Conn, error) {
			dialled++
			raw, _ := net.Pipe()
			return raw, nil
		})
		for _, l := range []faults.Link{{HoldOut: true}, {HoldIn: true}} {
			put(t, i, l)
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			if _, err := dial(ctx, peer); !errors.Is(err, context.DeadlineExceeded) || dialled != 0 {
				t.Errorf("%+v: %v, %d connections", l, err, dialled)
			}
			cancel()
		}
		began := time.Now()
		healed := time.AfterFunc(time.Minute, func() { put(t, i, faults.Link{}) })
		defer healed.Stop()
		if _, err := dial(t.Context(), peer); err != nil || time.Since(began) != time.Minute {
			t.Errorf("%v after %s", err, time.Since(began))
		}
		if s := i.Report().Struck; s.DialsHeld != 3 {
			t.Errorf("%+v", s)
		}
	})
}

func TestDelayAndRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		i, near, far := linked(t)
		put(t, i, faults.Link{DelayMS: 500})
		began := time.Now()
		for range 4 { // they are under way together
			send(t, near, "z")
		}
		if !arrives(t, far, "zzzz", time.Minute) || time.Since(began) != 500*time.Millisecond {
			t.Errorf("after %s", time.Since(began))
		}
		began = time.Now()
		go send(t, far, "w")
		if !arrives(t, near, "w", time.Minute) || time.Since(began) != 500*time.Millisecond {
			t.Errorf("the way back: after %s", time.Since(began))
		}
		put(t, i, faults.Link{RateKiB: 64})
		began = time.Now()
		send(t, near, string(bytes.Repeat([]byte("x"), 640<<10)))
		if err := far.SetReadDeadline(time.Time{}); err != nil {
			t.Fatal(err)
		}
		if _, err := io.CopyN(io.Discard, far, 640<<10); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(began); took < 9*time.Second || took > 11*time.Second {
			t.Errorf("640 KiB at 64 KiB/s took %s", took)
		}
		if s := i.Report().Struck; s.BytesDelayed == 0 {
			t.Errorf("%+v", s)
		}
	})
}

func TestResetBreaksConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		i, near, far := linked(t)
		if c := i.Report().Connections; c[peer] != 1 {
			t.Errorf("%v", c)
		}
		i.Reset("127.0.0.1:9")
		send(t, near, "a")
		if !arrives(t, far, "a", time.Second) {
			t.Error("another address was reset")
		}
		i.Reset(peer)
		if _, err := near.Read(make([]byte, 1)); !errors.Is(err, errReset) {
			t.Errorf("read: %v", err)
		}
		if _, err := near.Write([]byte("x")); !errors.Is(err, errReset) {
			t.Errorf("write: %v", err)
		}
		if _, err := far.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
			t.Errorf("the other end: %v", err)
		}
		near.Close()
		synctest.Wait()
		if r := i.Report(); r.Struck.ConnectionsReset != 1 || len(r.Connections) != 0 {
			t.Errorf("%+v", r)
		}
	})
}

// Over TCP the other end sees a reset, not an orderly end.
func TestResetIsOne(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	i := newInjector()
	defer i.Close()
	var dialer net.Dialer
	near, err := i.Dial(func(ctx context.Context, address string) (net.Conn, error) {
		return dialer.DialContext(ctx, "tcp", address)
	})(t.Context(), listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer near.Close()
	far, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer far.Close()
	i.Reset()
	if _, err := far.Read(make([]byte, 1)); err == nil || errors.Is(err, io.EOF) {
		t.Errorf("the other end: %v", err)
	}
}

func TestDatagramsAreLostInTheHeldDirection(t *testing.T) {
	i := newInjector()
	defer i.Close()
	put(t, i, faults.Link{HoldIn: true})
	if !i.Datagram(peer, true) || i.Datagram(peer, false) || !i.Datagram("127.0.0.1:9", false) {
		t.Error("wrong datagrams pass")
	}
	if s := i.Report().Struck; s.DatagramsDropped != 1 {
		t.Errorf("%+v", s)
	}
}

// Messages to the node at a link's address suffer its shares, and no others do.
func TestInterceptKeepsToItsShares(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		i, d := wrapped(t)
		d.AddressLookup(func(id shardmap.NodeID) (string, bool) {
			return map[shardmap.NodeID]string{"a": peer, "b": "127.0.0.1:9"}[id], id != "c"
		})
		put(t, i, faults.Link{DropPercent: 20, DuplicatePercent: 30, LatePercent: 10, LateMS: 1000})
		const messages = 10_000
		sent := func(to shardmap.NodeID) (now, later int64) {
			var all atomic.Int64
			for range messages {
				d.Intercept(to, &peerv1.Message{}, func(*peerv1.Message) { all.Add(1) })
			}
			now = all.Load()
			time.Sleep(2 * time.Second)
			return now, all.Load() - now
		}
		for _, to := range []shardmap.NodeID{"b", "c"} {
			if now, later := sent(to); now != messages || later != 0 {
				t.Errorf("to %s: %d, %d later", to, now, later)
			}
		}
		now, later := sent("a")
		s := i.Report().Struck
		near := func(what string, got int64, percent int64) {
			t.Helper()
			if want := messages * percent / 100; got < want*9/10 || got > want*11/10 {
				t.Errorf("%s: %d, want about %d", what, got, want)
			}
		}
		near("dropped", s.MessagesDropped, 20)
		near("doubled", s.MessagesDuplicated, 30)
		near("late", s.MessagesLate, 10)
		if later != s.MessagesLate || now != messages-s.MessagesDropped-s.MessagesLate+s.MessagesDuplicated {
			t.Errorf("%d at once, %d later: %+v", now, later, s)
		}
	})
}

func TestLogOutputBlocks(t *testing.T) {
	i := newInjector()
	defer i.Close()
	var got bytes.Buffer
	w := i.LogOutput(&got)
	if err := i.Put(faults.Set{BlockLog: true}); err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() {
		_, err := w.Write([]byte("x"))
		done <- err
	}()
	for i.Report().Struck.LogWritesBlocked == 0 {
		time.Sleep(time.Millisecond)
	}
	select {
	case <-done:
		t.Fatal("it was written")
	case <-time.After(10 * time.Millisecond):
	}
	if err := i.Put(faults.Set{}); err != nil {
		t.Fatal(err)
	}
	if err := <-done; err != nil || got.String() != "x" {
		t.Errorf("%q, %v", &got, err)
	}
}
