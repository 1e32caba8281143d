package client_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/kvtest"
	"github.com/ringfort/ringfort/internal/kverr"
)

func openSnapshot(t *testing.T, c *client.Client, selections ...client.Keys) *client.Snapshot {
	t.Helper()
	snap, err := c.Snapshot(t.Context(), selections...)
	if err != nil {
		t.Fatal(err)
	}
	return snap
}

func mustPut(t *testing.T, c *client.Client, key, value string, opts ...client.WriteOption) {
	t.Helper()
	if _, err := c.Put(t.Context(), key, []byte(value), opts...); err != nil {
		t.Fatal(err)
	}
}

// describeSnapshot reads in every way.
func describeSnapshot(ctx context.Context, snap *client.Snapshot) (string, error) {
	pairs, scanErr := pairsOf(snap.Scan(ctx, client.Prefix("d/"), client.Reverse(), client.StartAfter("d/c")))
	count, countErr := snap.Count(ctx, client.Prefix("d/"))
	empty, emptyErr := snap.Count(ctx, client.Prefix("empty/"))
	results, getErr := snap.GetMany(ctx, []string{"k", "d/new", "k"})
	err := errors.Join(scanErr, countErr, emptyErr, getErr)
	for _, r := range results {
		pairs = append(pairs, fmt.Sprintf("%s:%t", r.Item.Value, errors.Is(r.Err, client.ErrNotFound)))
	}
	for entry, listErr := range snap.List(ctx, "d/", "/") {
		pairs, err = append(pairs, entry.Key), errors.Join(err, listErr)
	}
	return fmt.Sprint(pairs, count, empty), err
}

func TestRG8_EveryReadOfASnapshotShowsItsMoment(t *testing.T) {
	const want = "[d/b/1=1 d/a=1 1:false :true 1:false d/a d/b/ d/c] 3 0"
	server, ctx := kvtest.NewServer(t, kvtest.WithShards(3)), t.Context()
	c := server.Client()
	putOnes(t, c, "d/a", "d/b/1", "d/c", "k")
	snap := openSnapshot(t, c, client.Prefix("d/"), client.Prefix("empty/"), client.Key("k"))
	for _, key := range []string{"d/a", "d/new", "d/e/1", "empty/1", "k"} {
		mustPut(t, c, key, "2")
	}
	resumed, err := server.Client().ResumeSnapshot(ctx, snap.Token())
	if err != nil {
		t.Fatal(err)
	}
	var readers sync.WaitGroup
	for _, s := range []*client.Snapshot{snap, snap, resumed, resumed} {
		readers.Go(func() {
			if got, err := describeSnapshot(ctx, s); got != want || err != nil {
				t.Errorf("got %s, %v; want %s", got, err, want)
			}
		})
	}
	readers.Wait()
	if err := errors.Join(resumed.Close(), resumed.Close()); err != nil {
		t.Fatal(err)
	}
	_, closedErr := resumed.Get(ctx, "d/c")
	_, getErr := snap.Get(ctx, "k")
	_, scanErr := pairsOf(snap.Scan(ctx, client.Prefix("d/")))
	if !errors.Is(closedErr, client.ErrSnapshotGone) || !errors.Is(getErr, client.ErrSnapshotGone) || !errors.Is(scanErr, client.ErrSnapshotGone) {
		t.Errorf("after Close: %v; %v; %v", closedErr, getErr, scanErr)
	}
	if n, err := snap.Count(ctx, client.Prefix("d/")); n != 0 || err == nil {
		t.Errorf("a count of other data has returned %d, %v", n, err)
	}
	if item, err := snap.Get(ctx, "d/c"); string(item.Value) != "1" || err != nil {
		t.Errorf("an unchanged key needs no kept snapshot, but got %q, %v", item.Value, err)
	}
}

func TestRG8_ASnapshotServesOnlyItsSelections(t *testing.T) {
	c, ctx := kvtest.NewServer(t, kvtest.WithShards(3)).Client(), t.Context()
	putOnes(t, c, "d/1", "d/2", "e")
	snap := openSnapshot(t, c, client.Prefix("d/"), client.Range("x", "x"))
	var report client.ScanReport
	_, _ = pairsOf(snap.Scan(ctx, client.Prefix("d/"), client.Limit(1), client.WithReport(&report))) // the cases below need only its token
	mustPut(t, c, "e", "2")
	errorOf := func(_ any, err error) error { return err }
	for i, tc := range []struct{ got, want error }{
		{errorOf(snap.Get(ctx, "d/3")), client.ErrNotFound},
		{errorOf(snap.Get(ctx, "e")), client.ErrInvalid},
		{errorOf(snap.Get(ctx, "")), client.ErrInvalid},
		{errorOf(snap.Count(ctx, client.Prefix("d"))), client.ErrInvalid},
		{errorOf(snap.Count(ctx, client.Range("x", "x"))), nil},
		{errorOf(pairsOf(snap.Scan(ctx, client.All()))), client.ErrInvalid},
		{errorOf(pairsOf(snap.Scan(ctx, client.Prefix("d/"), client.Piecewise()))), client.ErrInvalid},
		{errorOf(pairsOf(snap.Scan(ctx, client.Prefix("d/"), client.Any()))), client.ErrInvalid},
		{errorOf(pairsOf(c.Scan(ctx, client.Prefix("e"), client.At(report.Token())))), client.ErrChanged},
		{errorOf(c.Snapshot(ctx)), client.ErrInvalid},
		{errorOf(c.Snapshot(ctx, client.Range("b", "a"))), client.ErrInvalid},
		{errorOf(openSnapshot(t, c, client.Range("x", "x")).Count(ctx, client.Range("x", "x"))), nil},
		{errorOf(c.ResumeSnapshot(ctx, openSnapshot(t, c, client.Range("x", "x")).Token())), nil},
		{errorOf(c.ResumeSnapshot(ctx, report.Token().String())), client.ErrBadToken},
		{errorOf(c.ResumeSnapshot(ctx, "")), client.ErrBadToken},
		{errorOf(kvtest.NewServer(t).Client().ResumeSnapshot(ctx, snap.Token())), client.ErrBadToken},
	} {
		if !errors.Is(tc.got, tc.want) {
			t.Errorf("case %d: got %v, want %v", i, tc.got, tc.want)
		}
	}
}

func TestADamagedSnapshotTokenIsRefused(t *testing.T) {
	c := kvtest.NewServer(t).Client()
	token := openSnapshot(t, c, client.Prefix("{t}/"), client.Key("k")).Token()
	for i := range token {
		other := "A"
		if token[i] == 'A' {
			other = "B"
		}
		for _, damaged := range []string{token[:i], token[:i] + other + token[i+1:]} {
			if _, err := c.ResumeSnapshot(t.Context(), damaged); !errors.Is(err, client.ErrBadToken) {
				t.Fatalf("%s: %v", damaged, err)
			}
		}
	}
}

func TestRG2_TheTokenOfACountStartsAListingAsText(t *testing.T) {
	c, ctx := kvtest.NewServer(t, kvtest.WithShards(3)).Client(), t.Context()
	putOnes(t, c, "d/1", "d/2", "d/3")
	var report client.ScanReport
	if _, err := c.Count(ctx, client.Prefix("d/"), client.Consistent(), client.WithReport(&report)); err != nil {
		t.Fatal(err)
	}
	token, err := client.ParseToken(report.Token().String())
	if err != nil || token.String() != report.Token().String() || !strings.HasPrefix(token.String(), "AQE") { // a position, for every release
		t.Fatalf("%s: %v", token, err)
	}
	for i := 1; i <= 3; i++ {
		page, err := pairsOf(c.Scan(ctx, client.Prefix("d/"), client.At(token), client.StartAfter(fmt.Sprint("d/", i-1)), client.Limit(1)))
		if len(page) != 1 || err != nil {
			t.Fatalf("page %d: %v, %v", i, page, err)
		}
		mustPut(t, c, fmt.Sprint("d/", i), "2")
	}
}

func TestACanceledScanStopsBeforeItsNextItem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewServer(t).Client()
		putOnes(t, c, "d/1", "d/2", "d/3")
		for _, opt := range []client.ScanOption{client.ByKey(), client.BySlot(), client.Consistent()} {
			ctx, cancel := context.WithCancel(t.Context())
			var errs []error
			for _, err := range c.Scan(ctx, client.Prefix("d/"), opt) {
				errs = append(errs, err)
				cancel()
			}
			cancel()
			if len(errs) != 2 || !errors.Is(errs[1], client.ErrCanceled) {
				t.Errorf("got %v", errs)
			}
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		for _, err := range c.Scan(ctx, client.Prefix("d/")) {
			time.Sleep(time.Second)
			if err != nil {
				t.Errorf("a loop that has all its items has outlasted its deadline: %v", err)
			}
		}
	})
}

func TestRG7_ALastingErrorGetsOnlyOneSubstitute(t *testing.T) {
	for kind, want := range map[kverr.Kind]error{kverr.Internal: client.ErrInternal, kverr.Compacted: client.ErrSnapshotGone} {
		reads := 0
		c := kvtest.NewServer(t).Client(client.WithDialOptions(grpc.WithChainUnaryInterceptor(
			func(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, call grpc.UnaryInvoker, opts ...grpc.CallOption) error {
				if _, isRead := req.(*kvv1.SnapshotReadRequest); isRead && reads < 10 {
					reads++
					return wire.StatusFromError(kverr.New(kind, "injected"))
				}
				return call(ctx, method, req, reply, cc, opts...)
			})))
		if _, err := openSnapshot(t, c, client.All()).Get(t.Context(), "k"); !errors.Is(err, want) || reads != 2 {
			t.Errorf("after %d reads: got %v, want %v", reads, err, want)
		}
	}
}
