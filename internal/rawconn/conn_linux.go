package rawconn

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// maxTransfer bounds one call, because the garbage collector cannot stop a thread that is in it.
const maxTransfer = 128 << 10

// conn is a TCP connection with its own Read and Write.
type conn struct {
	*net.TCPConn
	raw         syscall.RawConn
	read, write transfer
}

// transfer is the state of the read or the write in progress. Keeping it here, with the callback
// bound once, avoids allocations.
type transfer struct {
	mu    sync.Mutex
	trap  uintptr
	try   func(fd uintptr) bool // the method call
	buf   []byte
	n     int
	errno syscall.Errno
}

func wrap(c net.Conn) net.Conn {
	if raceDetector {
		return c
	}
	return newConn(c)
}

func newConn(c net.Conn) net.Conn {
	tcp, ok := c.(*net.TCPConn)
	if !ok {
		return c
	}
	raw, err := tcp.SyscallConn()
	if err != nil { // it is closed, and every call says so
		return c
	}
	w := &conn{TCPConn: tcp, raw: raw}
	w.read.trap, w.read.try = unix.SYS_READ, w.read.call
	w.write.trap, w.write.try = unix.SYS_WRITE, w.write.call
	return w
}

// call makes the system call, and returns false if the socket is not ready.
func (t *transfer) call(fd uintptr) bool {
	for {
		n, _, errno := unix.RawSyscall(t.trap, fd, uintptr(unsafe.Pointer(unsafe.SliceData(t.buf))), uintptr(len(t.buf)))
		if errno != unix.EINTR {
			t.n, t.errno = int(n), errno
			return errno != unix.EAGAIN
		}
	}
}

// once transfers part of a buffer as soon as the socket is ready. The caller holds t.mu.
func (c *conn) once(op string, t *transfer, whenReady func(func(uintptr) bool) error, p []byte) (int, error) {
	t.buf = p[:min(len(p), maxTransfer)]
	err := whenReady(t.try)
	t.buf = nil
	if err == nil && t.errno == 0 {
		return t.n, nil
	}
	if err == nil {
		err = os.NewSyscallError(op, t.errno)
	} else if wrapped, ok := errors.AsType[*net.OpError](err); ok {
		err = wrapped.Err
	}
	return 0, &net.OpError{Op: op, Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: err}
}

// Read implements net.Conn.
func (c *conn) Read(p []byte) (int, error) {
	if len(p) == 0 {
		return c.TCPConn.Read(p)
	}
	c.read.mu.Lock()
	defer c.read.mu.Unlock()
	n, err := c.once("read", &c.read, c.raw.Read, p)
	if n == 0 && err == nil {
		return 0, io.EOF
	}
	return n, err
}

// Write implements net.Conn.
func (c *conn) Write(p []byte) (written int, err error) {
	c.write.mu.Lock()
	defer c.write.mu.Unlock()
	for {
		n, err := c.once("write", &c.write, c.raw.Write, p[written:])
		if written += n; err != nil || written == len(p) {
			return written, err
		}
	}
}

func withUserTimeout(timeout time.Duration) func(network, address string, c syscall.RawConn) error {
	if timeout <= 0 {
		return nil
	}
	return func(_, _ string, c syscall.RawConn) error {
		var set error
		err := c.Control(func(fd uintptr) {
			set = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(timeout.Milliseconds()))
		})
		return errors.Join(err, os.NewSyscallError("setsockopt", set))
	}
}
