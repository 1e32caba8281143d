package portmux

import (
	"bytes"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"
	"google.golang.org/grpc/test/bufconn"

	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// bubble runs fn with a mux whose listener is dialled by dial.
func bubble(t *testing.T, limits Limits, fn func(t *testing.T, d *Mux, dial func() net.Conn)) {
	logged(t, limits, slog.New(slog.DiscardHandler), fn)
}

func logged(t *testing.T, limits Limits, logger *slog.Logger, fn func(t *testing.T, d *Mux, dial func() net.Conn)) {
	synctest.Test(t, func(t *testing.T) {
		l := bufconn.Listen(1 << 10)
		if limits.MaxUnidentified == 0 {
			limits.MaxUnidentified = 100
		}
		d := Start(l, limits, nil, logger)
		defer func() {
			if err := d.Close(); err != nil {
				t.Error(err)
			}
		}()
		fn(t, d, func() net.Conn {
			conn, err := l.Dial()
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { conn.Close() })
			return conn
		})
	})
}

func say(t *testing.T, conn net.Conn, what string) {
	t.Helper()
	if _, err := io.WriteString(conn, what); err != nil {
		t.Fatal(err)
	}
}

func accept(t *testing.T, l net.Listener) net.Conn {
	t.Helper()
	conn, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn
}

func wantRead(t *testing.T, conn net.Conn, want string) {
	t.Helper()
	b := make([]byte, len(want))
	if _, err := io.ReadFull(conn, b); err != nil || string(b) != want {
		t.Fatalf("read %q, %v; want %q", b, err, want)
	}
}

func wantClosed(t *testing.T, conn net.Conn) {
	t.Helper()
	if n, err := conn.Read(make([]byte, 1)); err == nil {
		t.Fatalf("read %d bytes from a connection that should be closed", n)
	}
}

var roomy = Limits{MaxClients: 10, MaxPeers: 10}

func TestClientsAndPeersAreToldApart(t *testing.T) {
	bubble(t, roomy, func(t *testing.T, d *Mux, dial func() net.Conn) {
		client, peer := dial(), dial()
		say(t, client, "PRI * HTTP/2.0")
		if err := WritePreface(peer); err != nil {
			t.Fatal(err)
		}
		say(t, peer, "PRI")
		wantRead(t, accept(t, d.Clients()), "PRI * HTTP/2.0")
		wantRead(t, accept(t, d.Peers()), "PRI")
	})
}

func TestMissingAndWrongPrefacesAreClosed(t *testing.T) {
	bubble(t, roomy, func(t *testing.T, d *Mux, dial func() net.Conn) {
		silent, wrong, half := dial(), dial(), dial()
		say(t, wrong, "RFN9")
		say(t, half, "RF")
		began := time.Now()
		wantClosed(t, wrong)
		if time.Since(began) > 0 {
			t.Error("a wrong preface was closed late")
		}
		wantClosed(t, silent)
		wantClosed(t, half)
		if d := time.Since(began); d != prefaceTimeout {
			t.Errorf("silence was borne for %v", d)
		}
	})
}

func TestConnectionsAreBounded(t *testing.T) {
	bubble(t, Limits{MaxClients: 2, MaxPeers: 1, MaxUnidentified: 20}, func(t *testing.T, d *Mux, dial func() net.Conn) {
		first, second, third := dial(), dial(), dial()
		for _, c := range []net.Conn{first, second} {
			say(t, c, "P")
			synctest.Wait()
		}
		say(t, third, "P")
		wantClosed(t, third)
		accepted := accept(t, d.Clients())
		if err := errors.Join(accepted.Close(), accepted.Close()); err != nil && !strings.Contains(err.Error(), "closed") {
			t.Fatal(err)
		}
		fourth := dial()
		say(t, fourth, "Px")
		accept(t, d.Clients())
		wantRead(t, accept(t, d.Clients()), "Px")

		var unidentified []net.Conn
		for range 20 {
			unidentified = append(unidentified, dial())
		}
		synctest.Wait()
		wantClosed(t, dial())
		for _, c := range unidentified {
			c.Close()
		}
	})
}

// Who is refused sees a closed connection only, so the node's log says why, and does
// not fill up with it.
func TestRefusalsAreLoggedOnceAMinute(t *testing.T) {
	var log bytes.Buffer
	logged(t, Limits{MaxClients: 1, MaxPeers: 1}, slog.New(slog.NewTextHandler(&log, nil)), func(t *testing.T, d *Mux, dial func() net.Conn) {
		dialPeers := func(times int) {
			for range times {
				conn := dial()
				say(t, conn, "P")
				synctest.Wait()
			}
		}
		dialPeers(10)
		if n := strings.Count(log.String(), string(tooManyOpen)); n != 1 || !strings.Contains(log.String(), "side=clients") {
			t.Errorf("9 refusals are told in %d lines:\n%s", n, &log)
		}
		time.Sleep(logInterval)
		dialPeers(1)
		if !strings.Contains(log.String(), "refused=9") {
			t.Errorf("a minute later nobody tells of 9 refusals:\n%s", &log)
		}
	})
}

// A listener that is out of file descriptors says so and goes on.
func TestOutOfFileDescriptors(t *testing.T) {
	var log bytes.Buffer
	synctest.Test(t, func(t *testing.T) {
		l := &starved{Listener: bufconn.Listen(1)}
		d := Start(l, roomy, nil, slog.New(slog.NewTextHandler(&log, nil)))
		time.Sleep(logInterval / 2)
		if err := d.Close(); err != nil {
			t.Error(err)
		}
		if n := strings.Count(log.String(), string(outOfFiles)); n != 1 || l.asked < 10 {
			t.Errorf("after %d failures %d lines:\n%s", l.asked, n, &log)
		}
	})
}

type starved struct {
	net.Listener
	asked int
}

func (l *starved) Accept() (net.Conn, error) {
	l.asked++
	return nil, os.NewSyscallError("accept4", syscall.EMFILE)
}

func TestOneSideClosesAlone(t *testing.T) {
	bubble(t, roomy, func(t *testing.T, d *Mux, dial func() net.Conn) {
		waiting := dial()
		say(t, waiting, "P")
		synctest.Wait()
		if err := d.Clients().Close(); err != nil {
			t.Fatal(err)
		}
		wantClosed(t, waiting)
		if _, err := d.Clients().Accept(); !errors.Is(err, net.ErrClosed) {
			t.Fatalf("got %v", err)
		}
		late, peer := dial(), dial()
		say(t, late, "P")
		wantClosed(t, late)
		if err := WritePreface(peer); err != nil {
			t.Fatal(err)
		}
		accept(t, d.Peers())
	})
}

func TestCloseEndsEverything(t *testing.T) {
	bubble(t, roomy, func(t *testing.T, d *Mux, dial func() net.Conn) {
		silent := dial()
		synctest.Wait()
		if err := d.Close(); err != nil {
			t.Fatal(err)
		}
		wantClosed(t, silent)
		if _, err := d.Peers().Accept(); !errors.Is(err, net.ErrClosed) {
			t.Fatalf("got %v", err)
		}
	})
}

// One host that opens connections and says nothing keeps nobody else out.
func TestSilentConnectionsOfOneHostAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &hosts{Listener: bufconn.Listen(1 << 10), host: "10.0.0.1"}
		d := Start(l, Limits{MaxClients: 10, MaxPeers: 10, MaxUnidentified: 20}, nil, slog.New(slog.DiscardHandler))
		dial := func() net.Conn {
			conn, err := l.Listener.(*bufconn.Listener).Dial()
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { conn.Close() })
			synctest.Wait()
			return conn
		}
		for range 5 {
			dial()
		}
		wantClosed(t, dial())
		l.host = "10.0.0.2"
		other := dial()
		say(t, other, "P")
		wantRead(t, accept(t, d.Clients()), "P")
		if err := d.Close(); err != nil {
			t.Error(err)
		}
	})
}

// Clients that come faster than the server takes them wait, as long as they are within its bound.
func TestABurstOfConnectionsWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const burst = 200
		l := bufconn.Listen(1 << 10)
		d := Start(l, Limits{MaxClients: burst, MaxUnidentified: burst}, nil, slog.New(slog.DiscardHandler))
		defer d.Close()
		for range burst {
			conn, err := l.Dial()
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			say(t, conn, "P")
		}
		synctest.Wait()
		for range burst {
			wantRead(t, accept(t, d.Clients()), "P")
		}
	})
}

// hosts gives connections a remote address.
type hosts struct {
	net.Listener
	host string
}

func (l *hosts) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &from{conn, &net.TCPAddr{IP: net.ParseIP(l.host), Port: 1}}, nil
}

type from struct {
	net.Conn
	address net.Addr
}

func (c *from) RemoteAddr() net.Addr { return c.address }
