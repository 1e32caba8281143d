package overload

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/tests/harness"
	"github.com/ringfort/ringfort/tests/respclient"
)

var (
	conns     = flag.Int("overload.conns", 0, "how many stalled or greedy connections each port gets, at most 500; 0 skips the test")
	each      = flag.Bool("overload.each", false, "also run each kind of client by itself")
	seed      = flag.Uint64("overload.seed", 0, "what the order of the connections is drawn from; 0 draws it")
	firstPort = flag.Int("overload.port", 16401, "the first of the node's six ports")
	nodeFlags = flag.String("overload.flags", "", "further flags for the node")
)

// servedWithin is how soon after the last stalled client has connected the others must be served.
const servedWithin = 30 * time.Second

type connection struct {
	port int
	kind kind
}

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

func TestANodeSurvivesStalledAndGreedyClients(t *testing.T) {
	if *conns == 0 {
		t.Skip("it runs only with -overload.conns")
	}
	if *seed == 0 {
		*seed = rand.Uint64()
	}
	t.Logf("-overload.seed %d", *seed)
	plan := func(port int, kinds ...kind) (all []connection) {
		for i := range min(*conns, 500) { // the other ports together admit 2,048 connections
			all = append(all, connection{port, kinds[i%len(kinds)]})
		}
		return all
	}
	var all []connection
	for _, p := range ports {
		all = append(all, plan(p.port, p.kinds...)...)
	}
	rand.New(rand.NewPCG(*seed, 0)).Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	t.Run("all", func(t *testing.T) {
		if reached := overload(t, all); !reached && *conns >= 500 {
			t.Error("the clients never reached the node's limit, so the run shows nothing")
		}
	})
	t.Run("long-transaction", func(t *testing.T) { longTransaction(t) })
	for _, p := range ports {
		for _, k := range p.kinds {
			if *each && p.port != redisClusterPort { // it differs from the plain port only in its redirects
				t.Run(p.name+"-"+k.name, func(t *testing.T) { overload(t, plan(p.port, k)) })
			}
		}
	}
}

// A transaction that only computes cannot be timed in virtual time.
func longTransaction(t *testing.T) {
	startNode(t)
	raw, err := new(net.Dialer).DialContext(t.Context(), "tcp", address(redisPort))
	if err != nil {
		t.Fatal(err)
	}
	defer raw.Close()
	harness.Eventually(t, "the node serves", time.Minute, func() bool { _, err := useGRPC(t.Context()); return err == nil })
	// The scripts are within their limits, and together take minutes.
	script := []string{"EVAL", "for i = 1, 1e7 do end", "0"}
	ctx, cancel := context.WithTimeout(t.Context(), servedWithin)
	defer cancel()
	replies, err := respclient.NewConn(raw).Pipeline(ctx, slices.Concat([][]string{{"MULTI"}}, slices.Repeat([][]string{script}, 3000), [][]string{{"EXEC"}})...)
	if err != nil {
		t.Fatal(err)
	}
	if reply := replies[len(replies)-1]; !strings.Contains(reply.Text, "transaction was stopped (it exceeded the time limit") {
		t.Errorf("EXEC got %.200s", reply)
	}
}

// overload reports whether the connections took the node to its limit.
func overload(t *testing.T, connections []connection) bool {
	n := startNode(t)
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	must := func(err error) {
		if t.Helper(); err != nil {
			n.peak()
			t.Fatal(err)
		}
	}
	kv, err := client.Open(ctx, address(grpcPort), client.WithTimeout(servedWithin))
	must(err)
	defer kv.Close()
	put := func(key, value string) error { _, err := kv.Put(ctx, key, []byte(value)); return err }
	must(errors.Join(put(largeKey, filler), put(largeKey+"2", filler), put(zerosKey, strings.Repeat("\x00", 250<<10)), useEveryPort(ctx)))
	must(fillList(ctx))
	s, err := bigShard(ctx)
	must(err)

	for i, c := range connections {
		conn, err := dial(ctx, c.port)
		must(err)
		context.AfterFunc(ctx, func() { conn.Close() })
		s := shard{s.id, s.slots, i}
		running.Go(func() { c.kind.run(ctx, conn, s) })
		harness.Pause(ctx, time.Millisecond) // the listener's backlog is not what is tested
	}
	opened := time.Now()
	wantServed := func(when string) {
		var last error
		for start := time.Now(); time.Since(start) < servedWithin; harness.Pause(ctx, 200*time.Millisecond) {
			n.peak()
			if last = useEveryPort(ctx); last == nil && time.Since(start) < servedWithin {
				t.Logf("%s, others were served on every port after %.1f s", when, time.Since(start).Seconds())
				return
			}
		}
		t.Fatalf("%s, others were not served within %v: %v", when, servedWithin, last)
	}
	wantServed("with the connections open")
	for i := range 200 { // for the watchers
		must(put(fmt.Sprint(watched, i), filler[:100_000]))
	}
	wantServed("after an import")
	harness.Pause(ctx, time.Until(opened.Add(8*time.Second))) // scripts and evictions take five
	wantServed("in the end")

	refused, evicted := metric(t, "ringfort_kv_refused_memory_total"), metric(t, "ringfort_kv_evictions_total")
	t.Logf("peak resident memory: %d MiB; refusals: %s; evictions: %s", n.peak()/mib, refused, evicted)
	if n.peak() > memoryCap {
		t.Error("the node has exceeded its cap")
	}
	return refused != "0" || evicted != "0"
}

func fillList(ctx context.Context) error {
	raw, err := new(net.Dialer).DialContext(ctx, "tcp", address(redisPort))
	if err != nil {
		return err
	}
	defer raw.Close()
	push := strings.Fields("RPUSH " + listKey + strings.Repeat(" x", 10_000))
	replies, err := respclient.NewConn(raw).Pipeline(ctx, slices.Repeat([][]string{push}, 20)...)
	if err == nil && replies[19].Int != 200_000 {
		err = fmt.Errorf("RPUSH: %s", replies)
	}
	return err
}

var web = &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}

func fetch(ctx context.Context, method string, port int, target, body string) (string, error) {
	r, err := http.NewRequestWithContext(ctx, method, "http://"+address(port)+target, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	response, err := web.Do(r)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode >= 300 {
		err = fmt.Errorf("%s %s: %s: %.200s", method, target, response.Status, text)
	}
	return string(text), err
}

func metric(t *testing.T, name string) string {
	text, err := fetch(t.Context(), "GET", adminPort, "/metrics", "")
	found := regexp.MustCompile(`(?m)^` + name + ` (.*)$`).FindStringSubmatch(text)
	if found == nil {
		t.Fatalf("the node has no metric %s: %v", name, err)
	}
	return found[1]
}

// useEveryPort connects to each port again, writes a value of 1 MiB and reads one.
func useEveryPort(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, servedWithin/3)
	defer cancel()
	for _, use := range []func(context.Context) (string, error){useGRPC, useHTTP, useRedis(redisPort), useRedis(redisClusterPort)} {
		if got, err := use(ctx); err != nil {
			return err
		} else if got != filler {
			return fmt.Errorf("a read returned %.200q", got)
		}
	}
	_, err := fetch(ctx, "GET", httpPort, "/ui/data/edit?as=base64&key="+url.QueryEscape(zerosKey), "")
	return err
}

func useGRPC(ctx context.Context) (string, error) {
	kv, err := client.Open(ctx, address(grpcPort))
	if err != nil {
		return "", err
	}
	defer kv.Close()
	if _, err := kv.Put(ctx, "other", []byte(filler)); err != nil {
		return "", err
	}
	item, err := kv.Get(ctx, "other")
	return string(item.Value), err
}

func useHTTP(ctx context.Context) (string, error) {
	if _, err := fetch(ctx, "PUT", httpPort, "/v1/kv/other", filler); err != nil {
		return "", err
	}
	return fetch(ctx, "GET", httpPort, "/v1/kv/other", "")
}

func useRedis(port int) func(context.Context) (string, error) {
	return func(ctx context.Context) (string, error) {
		raw, err := new(net.Dialer).DialContext(ctx, "tcp", address(port))
		if err != nil {
			return "", err
		}
		defer raw.Close()
		replies, err := respclient.NewConn(raw).Pipeline(ctx,
			[]string{"SET", "other", filler}, []string{"EVAL", "return redis.call('GET', KEYS[1])", "1", "other"})
		if err != nil {
			return "", err
		}
		if replies[0].Text != "OK" {
			return "", fmt.Errorf("SET: %s", replies[0])
		}
		return replies[1].Text, nil
	}
}
