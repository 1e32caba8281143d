package backup_test

import (
	"context"
	"errors"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/backup/s3test"
	"github.com/ringfort/ringfort/internal/kverr"
)

// eachOutage runs a test in virtual time for each way in which a store fails for a while.
func eachOutage(t *testing.T, test func(t *testing.T, outage http.HandlerFunc)) {
	outages := maps.Clone(s3test.Outages)
	outages["500"] = s3test.Answer(http.StatusInternalServerError, "InternalError")
	outages["429"] = s3test.Answer(http.StatusTooManyRequests, "Busy")
	for name, outage := range outages {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(t, outage) })
		})
	}
}

func TestABackupAndARestoreOutlastAnOutage(t *testing.T) {
	eachOutage(t, func(t *testing.T, outage http.HandlerFunc) {
		store := new(s3test.Store)
		s := virtualStore(t, store.ServeHTTP)
		m := newMemory(2)
		m.fill(rand.New(rand.NewPCG(7, 8)), 100<<10)
		through := func(trigger string, work func()) {
			store.Fail(outage, trigger, 30*time.Second)
			work()
			if store.Failures() == 0 {
				t.Errorf("no request began with %q", trigger)
			}
		}
		through("GET", func() { create(t, newMemory(1), s) })
		through("PUT /bucket/packs/", func() { create(t, m, s) })
		through("GET /bucket/packs/", func() { same(t, restore(t, s), m) })
	})
}

func TestALastingOutageEndsAsUnavailable(t *testing.T) {
	eachOutage(t, func(t *testing.T, outage http.HandlerFunc) {
		began := time.Now()
		err := virtualStore(t, outage).Put(t.Context(), "a", nil)
		if took := time.Since(began); !errors.Is(err, kverr.Unavailable) || took < time.Minute || took > 65*time.Second {
			t.Errorf("got %v after %v", err, took)
		}
	})
}

// Looks for a successor and promotions have deadlines of a few seconds.
func TestADeadlineEndsTheRetriesWithTheirCause(t *testing.T) {
	eachOutage(t, func(t *testing.T, outage http.HandlerFunc) {
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		began := time.Now()
		_, err := virtualStore(t, outage).NamesAfter(ctx, "", "")
		if took := time.Since(began); !errors.Is(err, kverr.Unavailable) || took != 3*time.Second {
			t.Errorf("got %v after %v", err, took)
		}
	})
}

func TestAnInterruptionEndsTheRetries(t *testing.T) {
	eachOutage(t, func(t *testing.T, outage http.HandlerFunc) {
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(5*time.Second, cancel)
		began := time.Now()
		_, err := virtualStore(t, outage).Get(ctx, "a")
		if took := time.Since(began); !errors.Is(err, context.Canceled) || took != 5*time.Second {
			t.Errorf("got %v after %v", err, took)
		}
	})
}

func TestARefusalIsNotTakenForAnOutage(t *testing.T) {
	for code, want := range map[string]struct {
		status int
		kind   kverr.Kind
	}{
		"InvalidAccessKeyId": {http.StatusForbidden, kverr.Denied},
		"ExpiredToken":       {http.StatusBadRequest, kverr.Denied}, // the SDK retries this one and the next
		"InvalidToken":       {http.StatusBadRequest, kverr.Denied},
		"NoSuchBucket":       {http.StatusNotFound, kverr.Invalid},
		"NotImplemented":     {http.StatusNotImplemented, kverr.Internal},
		"StorageFull":        {http.StatusInsufficientStorage, kverr.Internal},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			err := virtualStore(t, s3test.Answer(want.status, code)).Put(t.Context(), "a", nil)
			if took := time.Since(began); kverr.KindOf(err) != want.kind || !strings.Contains(err.Error(), code) || took > time.Second {
				t.Errorf("%s: got %v after %v", code, err, took)
			}
		})
	}
}

func TestRefusedConnectionsAreAnOutageOnlyOfAStoreThatHasWorked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var refusing atomic.Bool
		dial := s3test.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Connection", "close") }))
		s, err := locations.OpenS3("s3://bucket", s3test.Getenv, func(ctx context.Context, network, address string) (net.Conn, error) {
			if refusing.Load() {
				return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
			}
			return dial(ctx, network, address)
		})
		if err != nil {
			t.Fatal(err)
		}
		putDuring := func(outage time.Duration) error {
			refusing.Store(outage > 0)
			defer time.AfterFunc(outage, func() { refusing.Store(false) }).Stop()
			return s.Put(t.Context(), "a", nil)
		}
		if err := putDuring(time.Second); !errors.Is(err, kverr.Unavailable) || !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("a wrong endpoint: got %v", err)
		}
		if err := errors.Join(putDuring(0), putDuring(30*time.Second)); err != nil {
			t.Errorf("a restart: got %v", err)
		}
	})
}

func TestAResponseThatBreaksOffIsRequestedAgain(t *testing.T) {
	const response = "<ListBucketResult><Contents><Key>a</Key></Contents></ListBucketResult>"
	synctest.Test(t, func(t *testing.T) {
		store := new(s3test.Store)
		s := virtualStore(t, store.ServeHTTP)
		if err := s.Put(t.Context(), "a", []byte("whole")); err != nil {
			t.Fatal(err)
		}
		breakOff := func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Length", "1000")
			_, _ = io.WriteString(w, response[:30])
		}
		store.Fail(breakOff, "GET", 30*time.Second)
		if data, err := s.Get(t.Context(), "a"); err != nil || string(data) != "whole" {
			t.Errorf("an object: got %q, %v", data, err)
		}
		store.Fail(breakOff, "GET", 30*time.Second)
		if found, err := s.List(t.Context(), ""); err != nil || len(found) != 1 {
			t.Errorf("a listing: got %v, %v", found, err)
		}
	})
}

func TestAClaimThatIsRepeatedAfterItWasAppliedWins(t *testing.T) {
	eachOutage(t, func(t *testing.T, outage http.HandlerFunc) {
		store := new(s3test.Store)
		var applied atomic.Bool
		s := virtualStore(t, func(w http.ResponseWriter, r *http.Request) {
			if !applied.Swap(true) {
				store.ServeHTTP(httptest.NewRecorder(), r)
				store.Fail(outage, "", 5*time.Second)
				outage(w, r)
				return
			}
			store.ServeHTTP(w, r)
		})
		claim := func(standby string) error {
			a := &backup.Arbiter{Location: s, Cluster: "east"}
			_, err := a.Claim(t.Context(), backup.Decision{Epoch: 1, Primary: "east"}, backup.Decision{Primary: standby}, false)
			return err
		}
		if err := claim("west"); err != nil {
			t.Errorf("the first claim: %v", err)
		}
		if lost, is := errors.AsType[*backup.LostError](claim("north")); !is || lost.Winner.Primary != "west" {
			t.Errorf("the second claim: %v", lost)
		}
	})
}

// Google Cloud Storage answers so when a delete is repeated.
func TestDeletingAMissingObjectSucceeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if err := virtualStore(t, s3test.Answer(http.StatusNotFound, "NoSuchKey")).Delete(t.Context(), "a"); err != nil {
			t.Error(err)
		}
	})
}
