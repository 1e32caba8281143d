package contract

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/local"
	"github.com/ringfort/ringfort/internal/certs"
	"github.com/ringfort/ringfort/tests/harness"
)

var grpcurlProgram = flag.String("contract.grpcurl", "", "the grpcurl executable; make test-grpcurl sets it")

// grpcurl calls one node with a token, and has no .proto file.
type grpcurl struct {
	t                         *testing.T
	address, authority, token string
}

// keyspaceMessage has the fields of a page and of an event.
type keyspaceMessage struct {
	Items, Changes []struct{ Key []byte }
	Position       string
}

func (g grpcurl) command(ctx context.Context, args ...string) *exec.Cmd {
	flags := []string{"-cacert", g.authority}
	if g.token != "" {
		flags = append(flags, "-H", "authorization: Bearer "+g.token)
	}
	return exec.CommandContext(ctx, *grpcurlProgram, append(flags, args...)...)
}

// stream passes the messages of a call to receive until that returns false, and returns what grpcurl has
// printed as errors.
func (g grpcurl) stream(ctx context.Context, method, prefix, position string, receive func(keyspaceMessage) bool) string {
	request := map[string]string{"prefix": base64.StdEncoding.EncodeToString([]byte(prefix))}
	if position != "" {
		request["position"] = position
	}
	body, err := json.Marshal(request)
	harness.Check(g.t, err)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var problems strings.Builder
	cmd := g.command(ctx, "-d", string(body), g.address, "kv.v1.Keyspace/"+method)
	cmd.Stderr = &problems
	out, err := cmd.StdoutPipe()
	harness.Check(g.t, err)
	if err := cmd.Start(); err != nil {
		return err.Error()
	}
	for decoder := json.NewDecoder(out); ; {
		var message keyspaceMessage
		if decoder.Decode(&message) != nil {
			break
		}
		if !receive(message) {
			cancel()
			break
		}
	}
	_ = cmd.Wait() // a failure shows in problems
	return problems.String()
}

func (g grpcurl) scan(prefix string) (keys []string, position, problems string) {
	problems = g.stream(g.t.Context(), "Scan", prefix, "", func(page keyspaceMessage) bool {
		position += page.Position
		for _, item := range page.Items {
			keys = append(keys, string(item.Key))
		}
		return true
	})
	return keys, position, problems
}

func TestGrpcurlScansAndWatchesThroughOneAddress(t *testing.T) {
	if *grpcurlProgram == "" {
		t.Skip("it needs grpcurl; run make test-grpcurl")
	}
	c := harness.New(t, t.TempDir(), local.Config{Nodes: 7, FirstPort: firstPort, Secure: true})
	c.Must(0, "role", "set", "orders", "--read", "order/")
	c.Must(0, "user", "set", "reader", "--roles", "orders")
	g := grpcurl{t: t, address: c.Node("n1").Address, authority: filepath.Join(c.Certs(), certs.AuthorityFile)}
	if listed, err := g.command(t.Context(), g.address, "list").CombinedOutput(); err == nil || !strings.Contains(string(listed), "Unauthenticated") {
		t.Errorf("without credentials, reflection answers %s", listed)
	}
	g.token = strings.TrimSpace(c.Must(0, "user", "token", "reader").Stdout)

	credentials, err := c.Credentials()
	harness.Check(t, err)
	writer := c.Client(client.WithTransportCredentials(credentials), client.WithTimeout(time.Minute))
	var written []string
	write := func() error {
		key := fmt.Sprintf("order/%06d", len(written))
		written = append(written, key)
		_, err := writer.Put(t.Context(), key, []byte("v"))
		return err
	}
	for range 1500 {
		harness.Check(t, write())
	}
	scanned, position, problems := g.scan("order/")
	if !slices.Equal(scanned, written) || problems != "" {
		t.Fatalf("the scan has %d of %d keys: %s", len(scanned), len(written), problems)
	}
	for _, method := range []string{"Scan", "Watch"} {
		problems := g.stream(t.Context(), method, "o", "", func(keyspaceMessage) bool { return false })
		if !strings.Contains(problems, "PermissionDenied") {
			t.Errorf("%s of a wider prefix: %s", method, problems)
		}
	}

	w := &grpcurlWatch{grpcurl: g, position: position, seen: make(map[string]int)}
	watching, stopWatching := context.WithCancel(t.Context())
	writing, stopWriting := context.WithCancel(t.Context())
	var watcher, writers sync.WaitGroup
	defer watcher.Wait()
	defer stopWatching()
	defer writers.Wait()
	defer stopWriting()
	watcher.Go(func() { w.run(watching) })
	writers.Go(func() {
		for writing.Err() == nil {
			if err := write(); err != nil {
				t.Error(err)
				return
			}
		}
	})

	// First another node fails, which the call survives, and then the one that grpcurl talks to.
	shards := c.DataShards()
	leader := shards[slices.IndexFunc(shards, func(s harness.Shard) bool { return s.Leader.Name != "n1" })].Leader.Name
	for i, victim := range []string{leader, "n1"} {
		w.awaitMore()
		harness.Check(t, c.Kill(t.Context(), victim))
		harness.Eventually(t, "new leaders", time.Minute, func() bool { return c.Kvctl("scan", "order/", "--limit", "1").Code == 0 })
		c.Apply(local.Config{})
		harness.Eventually(t, "a healthy cluster", time.Minute, c.Healthy)
		c.Must(0, "shard", "split", fmt.Sprint(shards[i].ID))
		w.awaitMore()
		if calls := w.calls.Load(); (calls > 1) != (victim == "n1") {
			t.Errorf("after the failure of %s, the watch has taken %d calls", victim, calls)
		}
	}
	stopWriting()
	writers.Wait()
	changed := written[len(scanned):]
	harness.Eventually(t, "the last changes", time.Minute, func() bool { return w.keys.Load() >= int64(len(changed)) })
	stopWatching()
	watcher.Wait()
	if !slices.Equal(slices.Sorted(maps.Keys(w.seen)), changed) || slices.Max(slices.Collect(maps.Values(w.seen))) != 1 {
		t.Errorf("the watch has seen %d of %d keys, or one of them twice", len(w.seen), len(changed))
	}
	if again, _, problems := g.scan("order/"); !slices.Equal(again, written) {
		t.Errorf("the second scan has %d of %d keys: %s", len(again), len(written), problems)
	}
	t.Logf("%d changes in %d shards arrived once each", len(changed), len(c.DataShards()))
}

// grpcurlWatch runs grpcurl again with the last position whenever it exits.
type grpcurlWatch struct {
	grpcurl
	position    string
	seen        map[string]int // how often each key has changed
	keys, calls atomic.Int64
}

func (w *grpcurlWatch) run(ctx context.Context) {
	for harness.Pause(ctx, 100*time.Millisecond) {
		w.calls.Add(1)
		w.stream(ctx, "Watch", "order/", w.position, func(event keyspaceMessage) bool {
			for _, change := range event.Changes {
				w.seen[string(change.Key)]++
			}
			w.position = event.Position
			w.keys.Store(int64(len(w.seen)))
			return true
		})
	}
}

func (w *grpcurlWatch) awaitMore() {
	want := w.keys.Load() + 200
	harness.Eventually(w.t, "more changes", time.Minute, func() bool { return w.keys.Load() >= want })
}
