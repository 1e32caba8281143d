package standby

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"filippo.io/age"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/node/nodetest"
)

// subtract lowers a counter over HTTP, with its name as the idempotency key. It returns the status and the body.
func (s *site) subtract(key string, amount int) string {
	web := http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return s.Dial(ctx, "n1.test:80")
	}}}
	r, err := http.NewRequest(http.MethodPost, fmt.Sprintf("http://localhost/v1/counters/%s?by=-%d", key, amount), nil)
	s.p.must(err)
	r.Header.Set("Idempotency-Key", key)
	resp, err := web.Do(r)
	s.p.must(err)
	body, err := io.ReadAll(resp.Body)
	s.p.must(errors.Join(err, resp.Body.Close()))
	return fmt.Sprint(resp.StatusCode, " ", string(body))
}

func (s *site) wantValue(key, want string) {
	s.p.Helper()
	if item, err := s.kv().Get(s.p.Context(), key); err != nil || string(item.Value) != want {
		s.p.Errorf("%s is %q, want %q: %v", key, item.Value, want, err)
	}
}

func (p *pair) switchLosslessly() {
	p.Helper()
	p.must(p.demote(&adminv1.DemoteRequest{}))
	if s, err := p.promoteLossless(); err != nil || len(s.Caveats) > 0 {
		p.Fatalf("%v: %v", s, err)
	}
}

// The sites have different shards, and the keys are in all of them.
func TestSB14_ARetryGetsItsFirstResultAfterAPlannedSwitch(t *testing.T) {
	inPair(t, func(p *pair) {
		p.connect()
		p.must(errors.Join(p.demote(&adminv1.DemoteRequest{}), p.demote(&adminv1.DemoteRequest{Cancel: true})))
		ctx, kv := p.Context(), p.a.kv()
		var answers []string
		var ids []client.RequestID
		for i := range 12 {
			answers, ids = append(answers, p.a.subtract(fmt.Sprint("stock", i), 1)), append(ids, kv.NewRequestID())
			p.must(errorOf(kv.Add(ctx, fmt.Sprint("sold", i), 1, client.WithRequestID(ids[i]))))
		}
		transferID := kv.NewRequestID()
		transfer := func(kv *client.Client) {
			txn := kv.Txn().Then(client.OpAdd("{bar}from", -5), client.OpAdd("{foo}to", 5))
			p.must(errorOf(txn.Commit(ctx, client.CrossSlot(), client.WithRequestID(transferID))))
		}
		transfer(kv)
		unusedID := kv.NewRequestID()

		p.switchLosslessly()
		nodetest.Restart(p.T, p.b.Servers[0])
		kv = p.b.kv()
		for i, first := range answers {
			if again := p.b.subtract(fmt.Sprint("stock", i), 1); again != first || !strings.HasPrefix(first, "200 ") {
				p.Errorf("the first answer was %s, and that of the retry is %s", first, again)
			}
			p.must(errorOf(kv.Add(ctx, fmt.Sprint("sold", i), 1, client.WithRequestID(ids[i]))))
			p.b.wantValue(fmt.Sprint("stock", i), "-1")
			p.b.wantValue(fmt.Sprint("sold", i), "1")
		}
		transfer(kv)
		p.b.wantValue("{foo}to", "5")
		if reused := p.b.subtract("stock0", 2); !strings.HasPrefix(reused, "422 ") {
			p.Errorf("a reused key got %s", reused)
		}
		p.must(errorOf(kv.Add(ctx, "new", 1, client.WithRequestID(unusedID))))
		p.b.wantValue("new", "1")
	})
}

// The results exceed one response of a shard, and have the previous values of their keys.
func TestSB14_ManyResultsArriveEncryptedOrStopALosslessPromotion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &pair{T: t}
		key, err := age.GenerateHybridIdentity()
		p.must(err)
		p.a.env.ToKey, p.b.env.KeyFile = key.Recipient().String(), filepath.Join(t.TempDir(), "key")
		p.must(os.WriteFile(p.b.env.KeyFile, []byte(key.String()), 0o600))
		p.a.Cluster, p.b.Cluster = nodetest.Start(t, p.a.options(p, 1)), nodetest.Start(t, p.b.options(p, 2))
		p.connect()
		ctx, kv := p.Context(), p.a.kv()
		ids := make([]client.RequestID, 700)
		put := func(kv *client.Client, i int) error {
			return errorOf(kv.Put(ctx, "k", fmt.Appendf(nil, "%04000d", i), client.WithPrevious(), client.WithRequestID(ids[i])))
		}
		for i := range ids {
			ids[i] = kv.NewRequestID()
			p.must(put(kv, i))
		}
		p.awaitRecording()
		var packs []string
		p.a.before.Store(new(func(name string, put bool) {
			if put && strings.HasPrefix(name, locations.PackPrefix) {
				packs = append(packs, name)
			}
		}))
		p.must(p.demote(&adminv1.DemoteRequest{}))
		p.a.before.Store(nil)
		if len(packs) < 2 {
			p.Fatalf("the results are in the packs %v", packs)
		}
		last, err := p.location.Get(ctx, packs[len(packs)-1])
		if err != nil || !bytes.HasPrefix(last, []byte("age-encryption.org/")) {
			p.Fatalf("the pack begins with %.20q: %v", last, err)
		}

		p.must(p.location.Delete(ctx, packs[len(packs)-1]))
		p.wantError(errorOf(p.promoteLossless()), "a retry could apply a write twice")
		p.must(p.location.Put(ctx, packs[len(packs)-1], last))
		p.must(errorOf(p.promoteLossless()))
		kv = p.b.kv()
		p.must(errorOf(kv.Put(ctx, "k", []byte("later"))))
		for i := range ids {
			p.must(put(kv, i))
		}
		p.b.wantValue("k", "later")
	})
}

func TestSB14_ADemotionIsRecordedOnlyAfterItsResults(t *testing.T) {
	inPair(t, func(p *pair) {
		p.connect()
		first := p.a.subtract("stock", 1)
		p.a.once("role-", true, func() { p.a.mount.Down.Store(true) })
		p.wantError(p.demote(&adminv1.DemoteRequest{}), "could not save the results")
		p.wantError(errorOf(p.promoteLossless()), "no demotion")
		p.a.mount.Down.Store(false)
		p.a.await("demoted")
		p.awaitRecording()
		p.switchLosslessly()
		if again := p.b.subtract("stock", 1); again != first {
			p.Errorf("the first answer was %s, and that of the retry is %s", first, again)
		}
	})
}

// A client stays bound to its cluster, so it must not report a write that the standby has as refused.
func TestSB14_AClientsOwnRetryNeitherDoublesNorDeniesAWrite(t *testing.T) {
	inPair(t, func(p *pair) {
		p.connect()
		link := &lossyLink{}
		link.to.Store(&p.a)
		kv, err := client.Open(p.Context(), "a.test:7401", client.WithClock(clock.NewVirtual()), client.WithDialer(link.dial))
		p.must(err)
		defer kv.Close()
		p.must(errorOf(kv.Add(p.Context(), "n", 1)))

		link.dropsReplies.Store(true)
		ended := make(chan error, 1)
		go func() {
			ctx, cancel := context.WithTimeout(p.Context(), time.Minute)
			defer cancel()
			ended <- errorOf(kv.Add(ctx, "n", 1))
		}()
		time.Sleep(100 * time.Millisecond)
		p.switchLosslessly()
		link.to.Store(&p.b)
		link.dropsReplies.Store(false)
		if err := <-ended; !errors.Is(err, client.ErrInDoubt) {
			p.Errorf("the write has returned %v", err)
		}
		p.b.wantValue("n", "2")
	})
}

// lossyLink leads every address to one site, as a load balancer does.
type lossyLink struct {
	to           atomic.Pointer[site]
	dropsReplies atomic.Bool
}

func (l *lossyLink) dial(ctx context.Context, _ string) (net.Conn, error) {
	s := l.to.Load()
	conn, err := s.Dial(ctx, s.Servers[0].Address())
	if err != nil {
		return nil, err
	}
	return lossyConn{conn, l}, nil
}

type lossyConn struct {
	net.Conn
	link *lossyLink
}

func (c lossyConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if c.link.dropsReplies.Load() {
		return 0, errors.Join(io.ErrUnexpectedEOF, c.Close())
	}
	return n, err
}
