package transport

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/linkhealth"
	"github.com/ringfort/ringfort/shardmap"
)

func TestLH6_ANodeHearsOfBlameOverIdleLinks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLAN(t, 7, nil)
		defer l.close()
		var members []shardmap.NodeID
		for _, x := range l.nodes {
			members = append(members, x.id)
		}
		for _, x := range l.nodes {
			x.net.KeepConnected(members)
		}
		synctest.Wait()
		leader := l.nodes[0]
		leader.stopServer()
		for end := time.Now().Add(3 * blamedAfter); time.Now().Before(end); time.Sleep(linkhealth.TickEvery) {
			for _, follower := range members[1:3] {
				leader.net.Confirm(follower, nil, time.Second, func(Confirmation, error) {})
			}
			for _, x := range l.nodes {
				x.net.Tick(time.Now(), linkhealth.TickEvery)
			}
		}
		if got := leader.net.BlamedBy(); !slices.Equal(got, members[1:]) {
			t.Errorf("nobody reaches n1, which knows that of %v", got)
		}
	})
}

// A node opens the streams that it keeps before it has anything to say, and opens them
// again; those who are not there are named, with the reason.
func TestKeepConnected_OpensWithoutDemand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var failure atomic.Pointer[error]
		l := newLAN(t, 3, func(i int, x *testNode) {
			x.opts.Failure = func(to shardmap.NodeID) error {
				if err := failure.Load(); err != nil && to == "n3" {
					return *err
				}
				return nil
			}
		})
		defer l.close()
		n1 := l.nodes[0].net
		l.nodes[2].stopServer()
		refused := x509.CertificateInvalidError{Reason: x509.Expired}
		why := error(&tls.CertificateVerificationError{Err: refused})
		failure.Store(&why)
		n1.KeepConnected([]shardmap.NodeID{"n1", "n2", "n3"})
		began := time.Now()
		synctest.Wait()
		see := func(want string) {
			t.Helper()
			var got []string
			for _, k := range n1.Links() {
				got = append(got, fmt.Sprintf("%s %t %d", k.Node, k.Up, ReasonOf(k.Err)))
			}
			if s := strings.Join(got, ", "); s != want {
				t.Errorf("links %s; want %s", s, want)
			}
		}
		see(fmt.Sprintf("n2 true 0, n3 false %d", adminv1.LinkReason_LINK_REASON_EXPIRED))
		if since := n1.Links()[1].Since; !since.Equal(began) {
			t.Errorf("n3 is away since %s, wanted since %s", since, began)
		}
		l.nodes[1].stopServer()
		synctest.Wait()
		if k := n1.Links()[0]; k.Up || k.Err == nil {
			t.Errorf("a stream that broke: %+v", k)
		}
		failure.Store(nil)
		l.nodes[1].startServer()
		l.nodes[2].startServer()
		eventually(t, 5*time.Second, "all are up", func() bool { return n1.Links()[0].Up && n1.Links()[1].Up })
		n1.KeepConnected([]shardmap.NodeID{"n2"})
		see("n2 true 0")
	})
}

// Who opens a stream is there: the one back is opened at once, however long the
// attempts before have failed.
func TestKeepConnected_APeerThatConnectsIsTriedAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLAN(t, 2, nil)
		defer l.close()
		l.nodes[1].stopServer()
		l.nodes[0].net.KeepConnected([]shardmap.NodeID{"n2"})
		time.Sleep(time.Minute + 313*time.Millisecond)
		l.nodes[1].startServer()
		if l.nodes[0].net.Links()[0].Up {
			t.Fatal("it is up already; nothing is proved")
		}
		l.nodes[1].net.KeepConnected([]shardmap.NodeID{"n1"})
		synctest.Wait()
		if k := l.nodes[0].net.Links()[0]; !k.Up {
			t.Errorf("not tried at once: %v", k.Err)
		}
	})
}

// lockedBuffer is a log that several goroutines write.
type lockedBuffer struct {
	mu sync.Mutex
	bytes.Buffer
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.Buffer.Write(p)
}

// take returns the lines with a text since it was last called.
func (b *lockedBuffer) take(text string) (lines []string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for line := range strings.Lines(b.String()) {
		if strings.Contains(line, text) {
			lines = append(lines, line)
		}
	}
	b.Reset()
	return lines
}

// The log says why a peer cannot be reached when that changes, and once a minute,
// however often it is tried.
func TestKeepConnected_LogsEachReason(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log lockedBuffer
		var failure atomic.Pointer[error]
		l := newLAN(t, 2, func(i int, x *testNode) {
			x.opts.Logger = slog.New(slog.NewTextHandler(&log, nil))
			x.opts.Failure = func(shardmap.NodeID) error {
				if err := failure.Load(); err != nil {
					return *err
				}
				return nil
			}
		})
		defer l.close()
		fail := func(err error) { failure.Store(&err) }
		l.nodes[0].net.KeepConnected([]shardmap.NodeID{"n2"})
		synctest.Wait()
		fail(&net.OpError{Op: "dial", Err: syscall.ECONNREFUSED})
		l.nodes[1].stopServer()
		time.Sleep(20 * time.Second)
		if lines := log.take("no stream"); len(lines) != 2 || !strings.Contains(lines[1], "connection refused") {
			t.Errorf("it broke, then was refused: %q", lines)
		}
		for i := range 10 { // the text differs each time
			fail(&tls.CertificateVerificationError{Err: x509.CertificateInvalidError{Reason: x509.Expired, Detail: fmt.Sprint(i)}})
			time.Sleep(4 * time.Second)
		}
		if lines := log.take("no stream"); len(lines) != 1 || !strings.Contains(lines[0], "certificate has expired") {
			t.Errorf("then its certificate: %q", lines)
		}
		time.Sleep(5 * time.Minute)
		if lines := log.take("no stream"); len(lines) != 5 {
			t.Errorf("in five minutes: %q", lines)
		}
	})
}

func TestReasonOf(t *testing.T) {
	for want, err := range map[adminv1.LinkReason]error{
		adminv1.LinkReason_LINK_REASON_UNSPECIFIED:       errors.New("x"),
		adminv1.LinkReason_LINK_REASON_UNREACHABLE:       &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED},
		adminv1.LinkReason_LINK_REASON_NO_ANSWER:         errNoAnswer,
		adminv1.LinkReason_LINK_REASON_EXPIRED:           &tls.CertificateVerificationError{Err: x509.CertificateInvalidError{Reason: x509.Expired}},
		adminv1.LinkReason_LINK_REASON_UNKNOWN_AUTHORITY: &tls.CertificateVerificationError{Err: x509.UnknownAuthorityError{}},
		adminv1.LinkReason_LINK_REASON_WRONG_NAME:        &tls.CertificateVerificationError{Err: x509.HostnameError{Certificate: new(x509.Certificate)}},
		adminv1.LinkReason_LINK_REASON_CERTIFICATE:       &tls.CertificateVerificationError{Err: x509.CertificateInvalidError{Reason: x509.TooManyIntermediates}},
		adminv1.LinkReason_LINK_REASON_NO_TLS:            tls.RecordHeaderError{Msg: "x"},
		adminv1.LinkReason_LINK_REASON_OTHER_CLUSTER:     kverr.New(kverr.WrongCluster, "x"),
	} {
		if got := ReasonOf(errDown("n2", err)); got != want {
			t.Errorf("%v: reason %d, want %d", err, got, want)
		}
	}
	if ReasonOf(nil) != adminv1.LinkReason_LINK_REASON_UNSPECIFIED {
		t.Error("no error has a reason")
	}
}
