package backup_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/backup/s3test"
	"github.com/ringfort/ringfort/internal/kverr"
)

// virtualStore serves a bucket in memory, so that its timeouts run on virtual time.
func virtualStore(t *testing.T, handler http.HandlerFunc) *locations.S3 {
	s, err := locations.OpenS3("s3://bucket", s3test.Getenv, s3test.Serve(t, handler))
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestS3RetriesARequestThatStalls(t *testing.T) {
	const response = "<ListBucketResult></ListBucketResult>"
	put := func(ctx context.Context, s *locations.S3) error { return s.Put(ctx, "a", make([]byte, 1<<20)) }
	get := func(ctx context.Context, s *locations.S3) error { _, err := s.Get(ctx, "a"); return err }
	list := func(ctx context.Context, s *locations.S3) error { _, err := s.List(ctx, ""); return err }
	receive := func(_ http.ResponseWriter, r *http.Request) { _, _ = io.Copy(io.Discard, r.Body) }
	begin := func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, response[:20])
		w.(http.Flusher).Flush()
	}
	for name, tc := range map[string]struct {
		request     func(context.Context, *locations.S3) error
		beforeStall http.HandlerFunc
	}{
		"during an upload":  {put, func(http.ResponseWriter, *http.Request) {}},
		"after an upload":   {put, receive},
		"before a download": {get, receive},
		"during a download": {get, begin},
		"during a listing":  {list, begin},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var stalls atomic.Int32
				s := virtualStore(t, func(w http.ResponseWriter, r *http.Request) {
					if stalls.Add(-1) >= 0 {
						tc.beforeStall(w, r)
						<-t.Context().Done()
						panic(http.ErrAbortHandler)
					}
					receive(w, r)
					_, _ = io.WriteString(w, response)
				})
				stalls.Store(1)
				began := time.Now()
				if err := tc.request(t.Context(), s); err != nil || time.Since(began) > 40*time.Second {
					t.Errorf("with one stall: got %v after %v", err, time.Since(began))
				}
				stalls.Store(100)
				if err := tc.request(t.Context(), s); !errors.Is(err, kverr.Unavailable) {
					t.Errorf("with only stalls: got %v, want an unavailable store", err)
				}
			})
		})
	}
}

func TestS3WaitsForASlowTransfer(t *testing.T) {
	const parts, partBytes = 16, 64 << 10
	synctest.Test(t, func(t *testing.T) {
		var object bytes.Buffer
		s := virtualStore(t, func(w http.ResponseWriter, r *http.Request) {
			for range parts {
				time.Sleep(10 * time.Second)
				if r.Method == http.MethodPut {
					_, _ = io.CopyN(&object, r.Body, partBytes)
				} else {
					_, _ = w.Write(object.Next(partBytes))
				}
			}
		})
		if err := s.Put(t.Context(), "a", make([]byte, parts*partBytes)); err != nil {
			t.Fatal(err)
		}
		if data, err := s.Get(t.Context(), "a"); err != nil || len(data) != parts*partBytes {
			t.Errorf("got %d bytes, %v", len(data), err)
		}
	})
}
