package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"runtime/debug"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"

	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/node"
	"github.com/ringfort/ringfort/node/config"
)

func TestMemoryIsLimitedAsTheCgroupIs(t *testing.T) {
	before := debug.SetMemoryLimit(-1)
	defer debug.SetMemoryLimit(before)
	for name, c := range map[string]struct {
		env     string // GOMEMLIMIT; only at its start Go takes it over
		allowed memlimit.Provider
		want    int64
		said    string
	}{
		"a container":      {"", memlimit.Limit(1000 << 20), 900 << 20, "bytes=943718400"},
		"no limit":         {"", func() (uint64, error) { return 0, memlimit.ErrNoLimit }, math.MaxInt64, ""},
		"the operator's":   {"2GiB", memlimit.Limit(1000 << 20), 2 << 30, "bytes=2147483648"},
		"a cgroup unknown": {"", func() (uint64, error) { return 0, errors.New("no such file") }, 2 << 30, "set GOMEMLIMIT"},
	} {
		debug.SetMemoryLimit(2 << 30)
		t.Setenv("GOMEMLIMIT", c.env)
		var log bytes.Buffer
		limitMemory(slog.New(slog.NewTextHandler(&log, nil)), c.allowed, 0)
		if got := debug.SetMemoryLimit(-1); got != c.want || !strings.Contains(log.String(), c.said) || (c.said == "") != (log.Len() == 0) {
			t.Errorf("%s: the limit is %d, want %d; it says %q", name, got, c.want, log.String())
		}
	}
}

func TestMemoryLimitLeavesRoomForPebbleOutsideTheHeap(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))
	t.Setenv("GOMEMLIMIT", "")
	for _, c := range []struct {
		offHeap uint64
		want    int64
		warns   bool
	}{{600 << 20, 360 << 20, false}, {2000 << 20, 225 << 20, true}} {
		var log bytes.Buffer
		limitMemory(slog.New(slog.NewTextHandler(&log, nil)), memlimit.Limit(1000<<20), c.offHeap)
		if got := debug.SetMemoryLimit(-1); got != c.want || strings.Contains(log.String(), "level=WARN") != c.warns {
			t.Errorf("%+v: the limit is %d, and the log says %q", c, got, &log)
		}
	}
}

// CI runs this test with and without cgo. The figure is the one in docs/operate/sizing.md.
func TestMemTablesAreOffHeapOnlyWithCgo(t *testing.T) {
	var want int64
	if info, ok := debug.ReadBuildInfo(); ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "CGO_ENABLED", Value: "1"}) {
		want = (32 + 256) << 20
	}
	if got := node.OffHeapBytes(&config.Config{CacheSize: 32 << 20}); got != want {
		t.Errorf("%d MiB are outside the heap, want %d", got>>20, want>>20)
	}
}

func TestAProcessCountsItsOffHeapMemory(t *testing.T) {
	want := []string{"node started"}
	if offHeap := node.OffHeapBytes(&config.Config{CacheSize: 32 << 20}); offHeap > 0 {
		want = append(want, fmt.Sprint("max_bytes=", offHeap))
	}
	p := launchNodeProcess(t, "--cache-size", "32MiB")
	p.awaitLog(want...)
	p.must(errors.Join(p.Process.Signal(syscall.SIGTERM), p.Wait()))
}

func TestMemoryIsReturnedOnceAfterEachLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		var allocated, released atomic.Uint64
		go returnMemory(ctx, allocated.Load, func() { released.Add(1) })
		for i, c := range []struct {
			bytes uint64 // allocated until the next look
			want  uint64 // releases so far
		}{{1 << 20, 0}, {1 << 30, 0}, {1 << 30, 0}, {1 << 20, 1}, {1 << 20, 1}, {1 << 30, 1}, {0, 2}} {
			allocated.Add(c.bytes)
			time.Sleep(restCheck)
			synctest.Wait()
			if got := released.Load(); got != c.want {
				t.Errorf("after look %d: released %d times, want %d", i+1, got, c.want)
			}
		}
		cancel()
	})
}
