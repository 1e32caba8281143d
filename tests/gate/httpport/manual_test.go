package httpport

import (
	"bufio"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/tests/manual"
)

func wantInManual(t *testing.T, block, output string) {
	t.Helper()
	if err := manual.Check(block, output); err != nil {
		t.Error(err)
	}
}

func TestTheManualShowsTheResponsesOfHTTP(t *testing.T) {
	withNode(t, func(t *testing.T, a *caller) {
		a.put("hello", "world")
		wantInManual(t, "http-get", withHead(a.get("hello")))
		wantInManual(t, "http-not-found", a.get("nothing").body)
		wantInManual(t, "http-counter", a.do("POST", "/v1/counters/visits?by=5&ttl=1m", "").body)
		wantInManual(t, "http-scan", a.do("GET", "/v1/kv?from=h&limit=1", "").body)

		for _, key := range []string{"app/name", "app/db/host", "app/db/port"} {
			a.put(key, "v")
		}
		wantInManual(t, "http-list", a.do("GET", "/v1/kv?prefix=app/&separator=/&keys_only=true", "").body)
		wantInManual(t, "http-count", a.do("GET", "/v1/count?prefix=app/", "").body)
		wantInManual(t, "http-delete-range", a.do("DELETE", "/v1/kv?prefix=app/", "").body)

		const txn = `{
			"if":   [{"key": "{a}/lock", "absent": true}],
			"then": [{"op": "put", "key": "{a}/lock", "value": "me", "ttl": "30s"},
			         {"op": "add", "key": "{a}/n", "by": 1}],
			"else": [{"op": "get", "key": "{a}/lock"}]}`
		wantInManual(t, "http-txn", a.do("POST", "/v1/txn", txn).body)
		wantInManual(t, "http-txn-else", a.do("POST", "/v1/txn", txn).body)

		a.put("services/web/7?owner=web-7&ttl=10s", "10.0.0.7:80")
		wantInManual(t, "http-renew", a.do("POST", "/v1/owners/web-7?expect=1", "").body)
		wantInManual(t, "http-delete-owner", a.do("DELETE", "/v1/owners/web-7", "").body)

		watch := a.open("GET", "/v1/watch?prefix=job/", "")
		defer watch.Body.Close()
		a.put("job/1", "new")
		wantInManual(t, "http-watch", readEvents(watch.Body, 2))
	})
}

// withHead formats a response as curl -i does. Go respells ETag when it reads the header.
func withHead(r response) string {
	var text strings.Builder
	fmt.Fprintln(&text, r.Proto, r.Status)
	for name := range r.Header {
		fmt.Fprintf(&text, "%s: %s\n", strings.Replace(name, "Etag", "ETag", 1), r.Header.Get(name))
	}
	return text.String() + r.body
}

// readEvents returns the text of the first server-sent events, each of which ends with an empty line.
func readEvents(body io.Reader, count int) string {
	var text strings.Builder
	lines := bufio.NewScanner(body)
	for count > 0 && lines.Scan() {
		fmt.Fprintln(&text, lines.Text())
		if lines.Text() == "" {
			count--
		}
	}
	return text.String()
}

// The page shows the output of grpcurl, which prints messages in the standard JSON form of protobuf.
func TestTheManualShowsTheResponsesOfGRPC(t *testing.T) {
	withGRPC(t, nodetest.Options{Nodes: 1}, func(t *testing.T, _ *nodetest.Cluster, g generated) {
		g.put("hello", "world")
		item, err := g.Get(t.Context(), &kvv1.GetRequest{Key: []byte("hello")})
		g.must(err)
		wantInManual(t, "grpc-get", protojson.Format(item))

		_, err = g.Put(t.Context(), &kvv1.PutRequest{Key: []byte("hello"), Condition: kvv1.Condition_CONDITION_ABSENT})
		refusal := status.Convert(err)
		text := fmt.Sprintf("Code: %v\nMessage: %s\n%s", refusal.Code(), refusal.Message(), protojson.Format(refusal.Proto()))
		wantInManual(t, "grpc-condition-failed", text)

		pages := g.scan(&kvv1.KeyspaceScanRequest{Prefix: []byte("hel"), Limit: 10})
		wantInManual(t, "grpc-scan", protojson.Format(pages[0]))

		watch, position := g.watch(&kvv1.KeyspaceWatchRequest{Prefix: []byte("hel")})
		g.put("hello", "world")
		change, err := watch.Recv()
		g.must(err)
		first := &kvv1.KeyspaceEvent{Position: position}
		wantInManual(t, "grpc-watch", protojson.Format(first)+"\n"+protojson.Format(change))

		add := &kvv1.AddRequest{Key: []byte("hits"), Delta: 1, RequestId: &kvv1.RequestId{
			ClientId:   []byte("0123456789abcdef"),
			Number:     1,
			LowestOpen: 1,
			NotAfterUs: uint64(time.Now().Add(time.Minute).UnixMicro()),
		}}
		_, err = g.Add(t.Context(), add)
		g.must(err)
		repeated, err := g.Add(t.Context(), add)
		g.must(err)
		wantInManual(t, "grpc-repeated", protojson.Format(repeated))
	})
}
