package backup

import (
	"context"
	"encoding/xml"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testtier"
)

// bucket is a small S3 on loopback, with pages of three names. Every fourth request of a kind fails, and of every
// fourth object that is read only one half comes; but nothing fails twice in a row.
type bucket struct {
	*objects
	t *testing.T

	mu     sync.Mutex
	asked  map[string]int  // by method
	failed map[string]bool // by method and address: the last time
}

type listing struct {
	XMLName               xml.Name `xml:"ListBucketResult"`
	IsTruncated           bool
	NextContinuationToken string
	Contents              []listed
}

type listed struct {
	Key          string
	Size         int64
	LastModified time.Time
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
	body, err := io.ReadAll(r.Body)
	if err != nil {
		b.t.Error(err)
	}
	if asked == 1 {
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	name := strings.TrimPrefix(r.URL.Path, "/bucket/")
	switch {
	case r.Method == http.MethodPut:
		err = b.Put(r.Context(), name, body)
	case r.Method == http.MethodDelete:
		err = b.Delete(r.Context(), name)
		w.WriteHeader(http.StatusNoContent)
	case r.URL.Query().Get("list-type") == "2":
		err = b.list(w, r)
	default:
		var data []byte
		if data, err = b.Get(r.Context(), name); err != nil {
			w.WriteHeader(http.StatusNotFound)
			_, err = io.WriteString(w, "<Error><Code>NoSuchKey</Code></Error>")
			break
		}
		if asked == 3 {
			w.Header().Set("Content-Length", strconv.Itoa(len(data)))
			data = data[:len(data)/2]
		}
		_, err = w.Write(data)
	}
	if err != nil {
		b.t.Errorf("%s %s: %v", r.Method, r.URL, err)
	}
}

func (b *bucket) list(w io.Writer, r *http.Request) error {
	found, err := b.List(r.Context(), r.URL.Query().Get("prefix"))
	if err != nil {
		return err
	}
	var page listing
	for _, o := range found {
		if o.Name <= r.URL.Query().Get("continuation-token") {
			continue
		}
		if len(page.Contents) == 3 {
			page.IsTruncated, page.NextContinuationToken = true, page.Contents[2].Key
			break
		}
		page.Contents = append(page.Contents, listed{o.Name, o.Bytes, o.Modified})
	}
	return xml.NewEncoder(w).Encode(page)
}

// openBucket is the storage in a bucket that only this test has.
func openBucket(t *testing.T) (*S3, *bucket) {
	t.Helper()
	b := &bucket{objects: newObjects(), t: t, asked: make(map[string]int), failed: make(map[string]bool)}
	server := httptest.NewServer(b)
	t.Cleanup(server.Close)
	return openStore(t, server), b
}

// dialOnly refuses to dial anything but the server, so that no test can reach a metadata service.
func dialOnly(t *testing.T, server *httptest.Server) DialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		if own := server.Listener.Addr().String(); address != own {
			t.Errorf("%s was dialled, and only %s may be", address, own)
			return nil, fmt.Errorf("%s is out of bounds", address)
		}
		return (&net.Dialer{}).DialContext(ctx, network, address)
	}
}

// openStore is the storage in a server's bucket. Whoever dials anybody else is refused.
func openStore(t *testing.T, server *httptest.Server) *S3 {
	t.Helper()
	env := map[string]string{"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "secret", "AWS_ENDPOINT_URL": server.URL}
	s, err := OpenS3("s3://bucket/some/path/", func(name string) string { return env[name] }, dialOnly(t, server))
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestABackupInS3(t *testing.T) {
	s, b := openBucket(t)
	m := newMemory(3)
	m.fill(rand.New(rand.NewPCG(7, 8)), 600<<10)
	create(t, m, s)
	if again := create(t, m, s); again.Written != 0 {
		t.Errorf("%d bytes were written again", again.Written)
	}
	same(t, restore(t, s), m)
	if done, err := Prune(t.Context(), s, Keep{Days: 1}, false); err != nil || len(done.Backups) != 1 {
		t.Errorf("%+v, %v", done, err)
	}
	found, err := Find(t.Context(), s, "")
	if err != nil {
		t.Fatal(err)
	}
	lost := found.packs()[1]
	if err := b.Delete(t.Context(), "some/path/"+lost.name()); err != nil {
		t.Fatal(err)
	}
	if err := found.Verify(t.Context(), s, true, func(int) {}); err == nil || !strings.Contains(err.Error(), lost.name()+" is missing") {
		t.Errorf("without a pack: %v", err)
	}
	if _, err := lost.load(t.Context(), s); err == nil || !strings.Contains(err.Error(), "is missing") {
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
		if err := s.Put(t.Context(), "a", nil); kverr.KindOf(err) != kverr.Unavailable || !strings.Contains(err.Error(), "is unreachable") {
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
		if s, err := OpenS3(place, getenv, nil); err == nil {
			t.Errorf("%s is %+v", place, s)
		}
	}
}

func TestFollowIntoS3(t *testing.T) {
	testtier.Require(t, testtier.Gate)
	l := newLive(t)
	storage, _ := openBucket(t)
	for range 2 {
		end := l.follow(storage, FollowOptions{})
		l.write(30)
		l.must(end())
	}
	l.must(l.past(storage, nil, Latest))
}
