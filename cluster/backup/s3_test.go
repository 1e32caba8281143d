package backup_test

import (
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/backup/recording"
	"github.com/ringfort/ringfort/cluster/backup/s3test"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testing/testtier"
)

// bucket is a store in which every fourth request of a kind fails, and of every fourth response only one half
// comes; but nothing fails twice in a row.
type bucket struct {
	s3test.Store
	t *testing.T

	mu     sync.Mutex
	asked  map[string]int  // by method
	failed map[string]bool // by method and address: the last time
}

func (b *bucket) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if !strings.HasPrefix(r.Header.Get("Authorization"), "AWS4-HMAC-SHA256 Credential=id/") {
		b.t.Errorf("%s %s: not signed", r.Method, r.URL)
	}
	b.mu.Lock()
	b.asked[r.Method]++
	asked, what := b.asked[r.Method]%4, r.Method+r.URL.String()
	if b.failed[what] {
		asked = 0
	}
	b.failed[what] = asked%2 == 1
	b.mu.Unlock()
	switch {
	case asked == 1:
		w.WriteHeader(http.StatusServiceUnavailable)
	case asked == 3 && r.Method == http.MethodGet:
		b.Store.ServeHTTP(halfWriter{w}, r)
	default:
		b.Store.ServeHTTP(w, r)
	}
}

// halfWriter cuts off the responses that have announced their length.
type halfWriter struct{ http.ResponseWriter }

func (w halfWriter) Write(body []byte) (int, error) {
	if w.Header().Get("Content-Length") != "" {
		body = body[:len(body)/2]
	}
	return w.ResponseWriter.Write(body)
}

// openBucket is the storage in a bucket that only this test has.
func openBucket(t *testing.T) *locations.S3 {
	t.Helper()
	b := &bucket{t: t, asked: make(map[string]int), failed: make(map[string]bool)}
	server := httptest.NewServer(b)
	t.Cleanup(server.Close)
	return openStore(t, server)
}

// openStore is the storage in a server's bucket. Whoever dials anybody else is refused.
func openStore(t *testing.T, server *httptest.Server) *locations.S3 {
	t.Helper()
	env := map[string]string{"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "secret", "AWS_ENDPOINT_URL": server.URL}
	s, err := locations.OpenS3("s3://bucket/some/path/", func(name string) string { return env[name] }, s3test.DialOnly(t, server))
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestABackupInS3(t *testing.T) {
	s := openBucket(t)
	m := newMemory(3)
	m.fill(rand.New(rand.NewPCG(7, 8)), 600<<10)
	create(t, m, s)
	if again := create(t, m, s); again.Written != 0 {
		t.Errorf("%d bytes were written again", again.Written)
	}
	same(t, restore(t, s), m)
	if done, err := backup.Prune(t.Context(), s, backup.Keep{Days: 1}, false); err != nil || len(done.Backups) != 1 {
		t.Errorf("%+v, %v", done, err)
	}
	found, err := backup.Find(t.Context(), s, "")
	if err != nil {
		t.Fatal(err)
	}
	lost := found.Packs()[1]
	if err := s.Delete(t.Context(), lost.Name()); err != nil {
		t.Fatal(err)
	}
	if err := found.Verify(t.Context(), s, true, func(int) {}); err == nil || !strings.Contains(err.Error(), lost.Name()+" is missing") {
		t.Errorf("without a pack: %v", err)
	}
	if _, err := lost.Load(t.Context(), s); err == nil || !strings.Contains(err.Error(), "is missing") {
		t.Errorf("the pack: %v", err)
	}
}

// What the store says is told in a line, and the exit code follows from its kind.
func TestAnswersOfStores(t *testing.T) {
	said := map[string]kverr.Kind{"AccessDenied": kverr.Denied, "NoSuchBucket": kverr.Invalid, "Strange": kverr.Internal}
	for code, want := range said {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(http.StatusForbidden)
			_, _ = io.WriteString(w, "<Error><Code>"+code+"</Code><Message>because</Message></Error>")
		}))
		s := openStore(t, server)
		if _, err := s.List(t.Context(), ""); kverr.KindOf(err) != want || !strings.HasSuffix(err.Error(), code+": because") {
			t.Errorf("%s: %v", code, err)
		}
		server.Close()
		if err := openStore(t, server).Put(t.Context(), "a", nil); kverr.KindOf(err) != kverr.Unavailable || !strings.Contains(err.Error(), "is unreachable") {
			t.Errorf("nobody listens: %v", err)
		}
	}
}

func TestPlacesInS3(t *testing.T) {
	full := func(name string) string {
		return map[string]string{"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "secret"}[name]
	}
	for place, getenv := range map[string]func(string) string{
		"s3://": full, "s3:///path": full, "s3://id:secret@bucket": full, "s3://bucket/path?endpoint=other": full,
		"s3://bucket": func(string) string { return "" },
	} {
		if s, err := locations.OpenS3(place, getenv, nil); err == nil {
			t.Errorf("%s is %+v", place, s)
		}
	}
}

func TestFollowIntoS3(t *testing.T) {
	testtier.Require(t, testtier.Gate)
	l := newLive(t)
	storage := openBucket(t)
	for range 2 {
		end := l.follow(storage, recording.FollowOptions{})
		l.write(30)
		l.must(end())
	}
	l.must(l.past(storage, nil, backup.Latest))
}
