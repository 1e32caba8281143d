package rawconn

import (
	"errors"
	"fmt"
	"net"
	"syscall"
	"testing"
	"time"

	"golang.org/x/net/nettest"
	"golang.org/x/sys/unix"
)

// pair connects two ends over loopback, and passes each through wrap.
func pair(wrap func(net.Conn) net.Conn) (dialed, accepted net.Conn, stop func(), err error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, nil, nil, err
	}
	defer l.Close()
	a, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		return nil, nil, nil, err
	}
	b, err := l.Accept()
	if err != nil {
		return nil, nil, nil, errors.Join(err, a.Close())
	}
	return wrap(a), wrap(b), func() { _, _ = a.Close(), b.Close() }, nil
}

func TestItIsANetConn(t *testing.T) {
	nettest.TestConn(t, func() (net.Conn, net.Conn, func(), error) { return pair(newConn) })
}

// Package net does not promise non-blocking sockets. A raw system call that blocked would keep its
// processor, and stop the whole process at the next garbage collection.
func TestSocketsOfPackageNetDoNotBlock(t *testing.T) {
	dialed, accepted, stop, err := pair(newConn)
	if err != nil {
		t.Fatal(err)
	}
	defer stop()
	for name, c := range map[string]net.Conn{"dialed": dialed, "accepted": accepted} {
		var flags int
		var get error
		err := c.(*conn).raw.Control(func(fd uintptr) { flags, get = unix.FcntlInt(fd, unix.F_GETFL, 0) })
		if err := errors.Join(err, get); err != nil || flags&unix.O_NONBLOCK == 0 {
			t.Errorf("the %s socket has the flags %#x: %v", name, flags, err)
		}
	}
}

// Callers classify errors by their types, and operators read their text.
func TestErrorsAreThoseOfPackageNet(t *testing.T) {
	a, b, stop, err := pair(newConn)
	if err != nil {
		t.Fatal(err)
	}
	defer stop()
	if err := errors.Join(b.(*conn).SetLinger(0), b.Close()); err != nil {
		t.Fatal(err)
	}
	_, err = a.Read(make([]byte, 1))
	want := fmt.Sprintf("read tcp %s->%s: read: connection reset by peer", a.LocalAddr(), a.RemoteAddr())
	if !errors.Is(err, syscall.ECONNRESET) || err.Error() != want {
		t.Errorf("a read after a reset: %v", err)
	}
	if _, err := a.Write([]byte("x")); !errors.Is(err, syscall.EPIPE) {
		t.Errorf("a write after a reset: %v", err)
	}
	if _, err := b.Write([]byte("x")); !errors.Is(err, net.ErrClosed) {
		t.Errorf("a write after Close: %v", err)
	}
}

func TestDialSetsTheUserTimeout(t *testing.T) {
	l, err := Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	c, err := Dial(t.Context(), l.Addr().String(), 3*time.Second)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	raw, err := c.(syscall.Conn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	var ms int
	var get error
	err = raw.Control(func(fd uintptr) { ms, get = unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT) })
	if err := errors.Join(err, get); err != nil || ms != 3000 {
		t.Errorf("%d ms: %v", ms, err)
	}
}

func TestATransferAllocatesNothing(t *testing.T) {
	a, b, stop, err := pair(newConn)
	if err != nil {
		t.Fatal(err)
	}
	defer stop()
	buf := make([]byte, 1)
	allocs := testing.AllocsPerRun(100, func() {
		_, wrote := a.Write(buf)
		if _, err := b.Read(buf); err != nil || wrote != nil {
			t.Fatal(wrote, err)
		}
	})
	if allocs > 0 {
		t.Errorf("%v allocations for a write and a read", allocs)
	}
}
