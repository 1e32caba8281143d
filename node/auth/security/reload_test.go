package security

import (
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/ringfort/ringfort/internal/certs"
	"github.com/ringfort/ringfort/internal/testing/testcert"
	"github.com/ringfort/ringfort/node/peers/portmux"
)

// What cannot be used of files that are being changed leaves the certificates as they are.
func TestOnlyBetterFilesAreTakenOver(t *testing.T) {
	w := newWorld(t)
	other := testcert.Dir(t, []string{host, "127.0.0.2"}, nil)
	trustAlso(t, filepath.Join(w.dir, host), other)
	g := w.guard(true, false)
	before := g.Set()
	own := filepath.Join(w.dir, host)
	read := func(path string) []byte {
		t.Helper()
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
	write := func(name string, text []byte) {
		t.Helper()
		if err := os.WriteFile(filepath.Join(own, name), text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	cert, key, trusted := read(own+"/node.crt"), read(own+"/node.key"), read(own+"/ca.crt")
	for _, c := range []struct {
		name  string
		files map[string][]byte
	}{
		{"nothing new", nil},
		{"half a certificate", map[string][]byte{"node.crt": cert[:len(cert)/2]}},
		{"half of the second authority", map[string][]byte{"ca.crt": trusted[:len(trusted)*3/4]}},
		{"no key yet", map[string][]byte{"node.key": nil}},
		{"another's key", map[string][]byte{"node.key": read(other + "/" + host + "/node.key")}},
		{"another authority's", map[string][]byte{"ca.crt": read(other + "/ca.crt")}},
		{"another node's", map[string][]byte{
			"node.crt": read(other + "/127.0.0.2/node.crt"), "node.key": read(other + "/127.0.0.2/node.key"), "ca.crt": read(other + "/ca.crt"),
		}},
	} {
		for name, text := range c.files {
			write(name, text)
		}
		if failed := g.failures.Load(); g.reload() || g.Set() != before || (g.failures.Load() > failed) != (c.files != nil) {
			t.Errorf("%s: taken over, or not counted", c.name)
		}
		write("node.crt", cert)
		write("node.key", key)
		write("ca.crt", trusted)
	}
	gossip := read(own + "/gossip.key")
	if err := os.Remove(own + "/gossip.key"); err != nil {
		t.Fatal(err)
	}
	if g.reload() {
		t.Error("no key for gossip yet: taken over")
	}
	write("gossip.key", gossip)

	store, err := certs.Open(w.dir)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := store.Issue(before.Holder, []string{host}, testcert.Always); err != nil {
		t.Fatal(err)
	}
	if !g.reload() || g.Set().Equal(before) {
		t.Error("a new certificate is not taken over")
	}
}

// trustAlso appends the authority of another directory to those of one.
func trustAlso(t *testing.T, dir, other string) {
	t.Helper()
	first, err1 := os.ReadFile(dir + "/ca.crt")
	second, err2 := os.ReadFile(other + "/ca.crt")
	if err := errors.Join(err1, err2, os.WriteFile(dir+"/ca.crt", append(first, second...), 0o600)); err != nil {
		t.Fatal(err)
	}
}

// An authority that is taken away counts for connections that are open.
func TestConnectionsAreCheckedAgain(t *testing.T) {
	w := newWorld(t)
	store, err := certs.Open(w.dir)
	if err != nil {
		t.Fatal(err)
	}
	server, client := w.guard(true, false), w.guard(true, false)
	l, err := net.Listen("tcp", host+":0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	connect := func() (conn net.Conn, ended chan error) {
		ended = make(chan error, 1)
		go func() {
			raw, err := l.Accept()
			if err == nil {
				var accepted net.Conn
				if accepted, _, err = server.accept(t.Context(), raw, portmux.Opening{TLS: true}); err == nil {
					_, err = accepted.Read(make([]byte, 1))
					accepted.Close()
				}
			}
			ended <- err
		}()
		conn, err := client.Dialer(tcp)(t.Context(), l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		return conn, ended
	}
	before, ended := connect()
	defer before.Close()

	// Both authorities are trusted: the connection goes on.
	if err := store.NewAuthority(testcert.Always); err != nil {
		t.Fatal(err)
	}
	if !server.reload() {
		t.Fatal("another authority is not noticed")
	}
	server.recheck()
	if _, err := store.Issue(client.Set().Holder, []string{host}, testcert.Always); err != nil {
		t.Fatal(err)
	}
	if !client.reload() || !server.reload() {
		t.Fatal("the certificates of the new authority are not noticed")
	}
	after, goesOn := connect()

	// The old one is not trusted any more.
	if _, err := store.Issue(certs.Identity{Kind: certs.User, Name: "app"}, nil, testcert.Always); err != nil {
		t.Fatal(err)
	}
	if err := store.DropEarlier(); err != nil {
		t.Fatal(err)
	}
	if !server.reload() {
		t.Fatal("one authority less is not noticed")
	}
	select {
	case err := <-ended:
		t.Fatalf("the connection ended early: %v", err)
	default:
	}
	server.recheck()
	if err := <-ended; err == nil || err == io.EOF {
		t.Errorf("the connection of the old certificate: %v", err)
	}
	if _, err := after.Write([]byte("x")); err != nil {
		t.Fatal(err)
	}
	if err := <-goesOn; err != nil {
		t.Errorf("the connection of the new certificate: %v", err)
	}
	after.Close()
	if len(server.open) != 0 {
		t.Errorf("%d connections are still counted", len(server.open))
	}
}

// A node that heard of a new authority later than the one it dialled was refused with its certificate
// from before, on a connection that stays open: it dials again as soon as it has the new one, also if that
// comes while it dials.
func TestARefusedCertificateIsShownNoLongerThanItCounts(t *testing.T) {
	w := newWorld(t)
	store, err := certs.Open(w.dir)
	if err != nil {
		t.Fatal(err)
	}
	server, client, late := w.guard(true, false), w.guard(true, false), w.guard(true, false)
	l, err := net.Listen("tcp", host+":0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	// connect dials as g, and calls meanwhile when the other side has heard from it.
	connect := func(g *Guard, meanwhile func()) (conn net.Conn, dialling, refused error) {
		answer := make(chan error, 1)
		go func() {
			raw, err := l.Accept()
			if err == nil {
				first := make([]byte, 1)
				_, err = io.ReadFull(raw, first)
				meanwhile()
				var accepted net.Conn
				if err == nil {
					accepted, _, err = server.accept(t.Context(), heard{raw, io.MultiReader(bytes.NewReader(first), raw)}, portmux.Opening{TLS: true})
					t.Cleanup(func() { accepted.Close() })
				}
			}
			answer <- err
		}()
		if conn, dialling = g.Dialer(tcp)(t.Context(), l.Addr().String()); dialling == nil {
			t.Cleanup(func() { conn.Close() })
		}
		return conn, dialling, <-answer
	}
	nothing := func() {}
	renew := func(g *Guard) {
		if !g.reload() {
			t.Error("new certificates are not noticed")
		}
		g.recheck()
	}

	if err := store.NewAuthority(testcert.Always); err != nil {
		t.Fatal(err)
	}
	renew(client)
	renew(late)
	for _, who := range []certs.Identity{client.Set().Holder, {Kind: certs.User, Name: "app"}} {
		if _, err := store.Issue(who, []string{host}, testcert.Always); err != nil {
			t.Fatal(err)
		}
	}
	if err := store.DropEarlier(); err != nil {
		t.Fatal(err)
	}
	renew(server)

	before, err, refused := connect(client, nothing)
	if err != nil || refused == nil {
		t.Fatalf("the certificate of the old authority: %v, %v", err, refused)
	}
	client.recheck()
	if err := before.SetDeadline(time.Time{}); err != nil {
		t.Fatalf("the connection was closed without a better certificate: %v", err)
	}
	renew(client)
	if err := before.SetDeadline(time.Time{}); !errors.Is(err, net.ErrClosed) {
		t.Errorf("the connection that shows the old certificate is still open: %v", err)
	}
	if _, err, refused := connect(client, nothing); err != nil || refused != nil {
		t.Errorf("the new certificate: %v, %v", err, refused)
	}

	if _, err, refused := connect(late, func() { renew(late) }); err == nil || refused == nil {
		t.Errorf("a connection that shows the old certificate is used when there is a new one: %v, %v", err, refused)
	}
	if _, err, refused := connect(late, nothing); err != nil || refused != nil {
		t.Errorf("the new certificate, later: %v, %v", err, refused)
	}
}

// heard is a connection of which something was read already.
type heard struct {
	net.Conn
	all io.Reader
}

func (h heard) Read(p []byte) (int, error) { return h.all.Read(p) }

// Somebody shows a certificate of an authority that the node reads a moment later. Every call on that
// connection is refused, so it has to end: the next one is served.
func TestWhoCameTooEarlyIsNotRefusedForEver(t *testing.T) {
	w := newWorld(t)
	server := w.guard(true, false)
	store, err := certs.Open(w.dir)
	if err != nil {
		t.Fatal(err)
	}
	if err := store.NewAuthority(testcert.Always); err != nil {
		t.Fatal(err)
	}
	if _, err := store.Issue(server.Set().Holder, []string{host}, testcert.Always); err != nil {
		t.Fatal(err)
	}
	early := w.guard(true, false).Set().Client(host, peerProtocol)
	near, far := net.Pipe()
	defer far.Close()
	shaken := make(chan error, 1)
	go func() { shaken <- tls.Client(far, early).Handshake() }()
	_, _, err = server.accept(t.Context(), near, portmux.Opening{TLS: true})
	if _, refused := errors.AsType[*portmux.Refusal](err); !refused {
		t.Fatalf("an authority that is not known yet: %v", err)
	}
	if err := <-shaken; err != nil {
		t.Fatal(err)
	}
	if !server.reload() {
		t.Fatal("the new authority is not noticed")
	}
	server.recheck()
	if err := far.SetDeadline(time.Time{}); !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("the connection stays, and stays refused: %v", err)
	}
}
