package overload

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/fanout"
	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/tests/harness"
	"github.com/ringfort/ringfort/tests/respclient"
)

const (
	callers      = 40
	clientMemory = 64 * mib // of a node with memoryCap
)

// An excess is a request beyond a limit, with the Redis commands that store the data that it needs.
type excess struct {
	name string
	data [][]string
	send func(ctx context.Context) (answer string)
}

// refusal matches what each port answers to a request that is too large, or for which memory is scarce.
var refusal = regexp.MustCompile(`TOOLARGE|max-value-bytes|max-client-memory|too many reads|^41[35] |^429 |larger than max|more than 32768|exceed 8 MiB`)

// foundLate names the requests whose excess shows only after the node has read a megabyte or more of stored
// data for each caller. The copies are garbage before they are charged, and stay until the collector runs.
var foundLate = regexp.MustCompile(`txn-results|mget|-wide|-large`)

func TestRefusalsStayWithinTheClientMemory(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	for port, all := range map[string][]excess{"redis": redisExcesses(), "http": httpExcesses(), "grpc": grpcExcesses()} {
		for _, e := range all {
			t.Run(port+"-"+e.name, func(t *testing.T) { refuse(t, e) })
		}
	}
}

func refuse(t *testing.T, e excess) {
	n := startWith(t, e.data)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	before := n.resetPeak()
	answers := fanout.Map(fanout.AtOnce, make([]struct{}, callers), func(struct{}) string { return e.send(ctx) })
	growth := n.peak() - before
	t.Logf("resident memory grew by %d MiB, from %d MiB; the first answer is %.150s", growth/mib, before/mib, answers[0])
	allowed := clientMemory
	switch {
	case e.name == "mget-distinct", e.name == "lrange-wide-in-multi": // up to 16 MiB are copied for each caller
		allowed = 5 * clientMemory
	case foundLate.MatchString(e.name):
		allowed = 3 * clientMemory
	}
	if growth > allowed {
		t.Errorf("that is more than %d MiB", allowed/mib)
	}
	if i := slices.IndexFunc(answers, func(a string) bool { return !refusal.MatchString(a) }); i >= 0 {
		t.Errorf("a caller got no refusal for a limit, but %.200s", answers[i])
	}
}

// startWith returns a node that has restarted since it stored the data. It could otherwise reuse the
// memory which that has left behind.
func startWith(t *testing.T, data [][]string) *node {
	dir := t.TempDir()
	start := func() *node {
		n := launch(t, nodeCommand(t, dir), []string{"HOME=" + dir, fmt.Sprint("GOMEMLIMIT=", memoryCap)})
		harness.Eventually(t, "all shards serve", time.Minute, func() bool {
			_, err := fetch(t.Context(), "GET", httpPort, "/v1/kv?prefix=none", "")
			return err == nil
		})
		return n
	}
	n := start()
	if len(data) == 0 {
		return n
	}
	for _, args := range data {
		if answer := redis(args)(t.Context()); strings.HasPrefix(answer, "error") {
			t.Fatalf("%s: %s", args[0], answer)
		}
	}
	n.stop()
	return start()
}

// redis sends a pipeline, and returns the last reply.
func redis(commands ...[]string) func(context.Context) string {
	var text strings.Builder
	for _, args := range commands {
		text.WriteString(command(args...))
	}
	request := []byte(text.String())
	return func(ctx context.Context) string {
		raw, err := new(net.Dialer).DialContext(ctx, "tcp", address(redisPort))
		if err != nil {
			return "error: " + err.Error()
		}
		defer raw.Close()
		defer context.AfterFunc(ctx, func() { raw.Close() })()
		_, _ = raw.Write(request) // the node may refuse a request before it has all of it
		conn := respclient.NewConn(raw)
		var reply respclient.Reply
		for range commands {
			if reply, err = conn.Receive(); err != nil {
				return "error: " + err.Error()
			}
		}
		if reply.Code() != "" {
			return "error: " + reply.Text
		}
		return reply.String()
	}
}

// afterWrite sends a read in a transaction that writes. The port then runs it, instead of the shard.
func afterWrite(read []string) func(context.Context) string {
	var keys atomic.Int64 // callers that shared one would take turns
	return func(ctx context.Context) string {
		return redis(words("MULTI"), words(fmt.Sprint("INCR other", keys.Add(1))), read, words("EXEC"))(ctx)
	}
}

func words(text string) []string { return strings.Fields(text) }

func repeated(n int, args ...string) [][]string { return slices.Repeat([][]string{args}, n) }

var oneValue = repeated(1, "SET", "k", filler)

func redisExcesses() (all []excess) {
	set := repeated(1, "SADD", "k", "1", "2")
	longList := repeated(60, words("RPUSH k"+strings.Repeat(" x", 10_000))...)
	wideList := repeated(160, "RPUSH", "k", filler[:100<<10])
	reads := []struct {
		name    string
		data    [][]string
		command string
	}{
		{"srandmember", set, "SRANDMEMBER k -1000000000"},
		{"srandmember-within-budget", set, "SRANDMEMBER k -1400000"},
		{"srandmember-large", repeated(1, "SADD", "k", filler), "SRANDMEMBER k -40"},
		{"hrandfield", repeated(1, "HSET", "k", "f", filler[:1000]), "HRANDFIELD k -100000 WITHVALUES"},
		{"zrandmember", repeated(1, "ZADD", "k", "1", "m"), "ZRANDMEMBER k -1000000000 WITHSCORES"},
		{"hmget", repeated(1, "HSET", "k", "f", filler), "HMGET k" + strings.Repeat(" f", 1000)},
		{"lrange-long", longList, "LRANGE k 0 -1"},
		{"lrange-wide", wideList, "LRANGE k 0 -1"},
	}
	for _, r := range reads {
		args := words(r.command)
		all = append(all,
			excess{r.name, r.data, redis(args)},
			excess{r.name + "-in-multi", r.data, afterWrite(args)})
	}
	var distinct [][]string
	mgetDistinct := words("MGET")
	for i := range 20 {
		key := fmt.Sprint("{k}", i)
		distinct, mgetDistinct = append(distinct, []string{"SET", key, filler}), append(mgetDistinct, key)
	}
	script := func(source string) func(context.Context) string { return redis([]string{"EVAL", source, "1", "k"}) }
	return append(all,
		excess{"srandmember-in-script", set, script("return redis.call('SRANDMEMBER', KEYS[1], -1000000000)")},
		excess{"string-rep", nil, script("return string.rep('x', 1e9)")},
		excess{"string-rep-within-script-limit", nil, script("return string.rep('x', 6e7)")},
		excess{"setrange", nil, redis(words("SETRANGE k 500000000 x"))},
		excess{"setbit", nil, redis(words("SETBIT k 4000000000 1"))},
		excess{"bitfield", nil, redis(words("BITFIELD k SET u8 4000000000 1"))},
		excess{"mget", oneValue, redis(words("MGET" + strings.Repeat(" k", 1000)))},
		excess{"mget-distinct", distinct, redis(mgetDistinct)},
		excess{"value", nil, redis([]string{"SET", "k", strings.Repeat(filler, 14)})},
		excess{"request", nil, redis([]string{"SET", "k", strings.Repeat(filler, 16)})},
	)
}

// post sends a body, whose length the node learns in advance unless it is chunked.
func post(method, target, body string, chunked bool, header http.Header) func(context.Context) string {
	return func(ctx context.Context) string {
		r, err := http.NewRequestWithContext(ctx, method, "http://"+address(httpPort)+target, strings.NewReader(body))
		if err != nil {
			return err.Error()
		}
		if chunked {
			r.ContentLength = -1
		}
		if header != nil {
			r.Header = header
		}
		response, err := web.Do(r)
		if err != nil {
			return err.Error()
		}
		defer response.Body.Close()
		text, err := io.ReadAll(response.Body)
		return fmt.Sprint(response.Status, " ", string(text), err)
	}
}

func httpExcesses() []excess {
	txn := func(op string, n int) string { return `{"then": [` + strings.Repeat(op+",", n-1) + op + `]}` }
	const get = `{"op": "get", "key": "k"}`
	put := `{"op": "put", "key": "k", "value": "` + filler + `"}`
	huge := strings.Repeat(filler, 16)
	return []excess{
		{"value", nil, post("PUT", "/v1/kv/k", huge, false, nil)},
		{"chunked-value", nil, post("PUT", "/v1/kv/k", huge, true, nil)},
		{"compressed-value", nil, post("PUT", "/v1/kv/k", filler, false, http.Header{"Content-Encoding": {"gzip"}})},
		{"txn-body", nil, post("POST", "/v1/txn", txn(put, 7), false, nil)},
		{"chunked-txn-body", nil, post("POST", "/v1/txn", txn(put, 16), true, nil)},
		{"txn-operations", nil, post("POST", "/v1/txn", txn(get, 40_000), false, nil)},
		{"txn-results", oneValue, post("POST", "/v1/txn", txn(get, 1000), false, nil)},
	}
}

func unary(call func(context.Context, kvv1.KVClient) error) func(context.Context) string {
	return func(ctx context.Context) string {
		cc, err := grpc.NewClient("passthrough:"+address(grpcPort), grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithNoProxy())
		if err != nil {
			return err.Error()
		}
		return fmt.Sprint(errors.Join(call(ctx, kvv1.NewKVClient(cc)), cc.Close()))
	}
}

func grpcExcesses() []excess {
	put := func(size int) func(context.Context) string {
		request := &kvv1.PutRequest{Key: []byte("k"), Value: make([]byte, size)}
		return unary(func(ctx context.Context, kv kvv1.KVClient) error {
			_, err := kv.Put(ctx, request)
			return err
		})
	}
	gets := func(n int) func(context.Context) string {
		get := &kvv1.Leaf{Kind: kvv1.OperationKind_OPERATION_KIND_GET, Key: []byte("k")}
		request := &kvv1.TxnRequest{Txn: &kvv1.Txn{Then: slices.Repeat([]*kvv1.Leaf{get}, n)}}
		return unary(func(ctx context.Context, kv kvv1.KVClient) error {
			_, err := kv.Txn(ctx, request)
			return err
		})
	}
	return []excess{
		{"frame", nil, put(16 * mib)},
		{"value", nil, put(13 * mib)},
		{"small-excess", nil, put(2 * mib)},
		{"txn-operations", nil, gets(500_000)},
		{"txn-results", oneValue, gets(1000)},
	}
}
