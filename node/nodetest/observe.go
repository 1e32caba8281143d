package nodetest

import (
	"bytes"
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/ringfort/ringfort/internal/bounded"
)

// Logger writes to RINGFORT_TEST_LOG when a test has to be looked into.
func Logger() *slog.Logger {
	path := os.Getenv("RINGFORT_TEST_LOG")
	if path == "" {
		return nil
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		panic(err)
	}
	return slog.New(slog.NewTextHandler(io.Writer(f), &slog.HandlerOptions{Level: slog.LevelDebug}))
}

// LogBuffer is written and read by several goroutines.
type LogBuffer struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (b *LogBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.Write(p)
}

func (b *LogBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.String()
}

// HTTPGet asks a node's admin listener.
func (c *Cluster) HTTPGet(t *testing.T, index int, path string) (status int, body string) {
	t.Helper()
	client := &http.Client{Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext:       func(ctx context.Context, _, address string) (net.Conn, error) { return c.Dial(ctx, address) },
	}}
	resp, err := client.Get("http://" + c.Servers[index].Name + ".test:7481" + path)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	raw, err := bounded.ReadAll(resp.Body, 64<<20)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(raw)
}

// Scrape reads a node's metrics by series, such as ringfort_raft_leaders or
// ringfort_shard_leader{shard="2"}.
func (c *Cluster) Scrape(t *testing.T, index int) (series map[string]float64, text string) {
	t.Helper()
	status, text := c.HTTPGet(t, index, "/metrics")
	if status != 200 {
		t.Fatalf("%d %s", status, text)
	}
	series = map[string]float64{}
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		at := strings.LastIndexByte(line, ' ')
		value, err := strconv.ParseFloat(line[at+1:], 64)
		if err != nil {
			t.Fatalf("%s: %v", line, err)
		}
		series[line[:at]] = value
	}
	return series, text
}
