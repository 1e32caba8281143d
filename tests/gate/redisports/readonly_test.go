package redisports

import (
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/internal/testing/quotafs"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
)

// readsOfLists has one pipeline for each way to read all of one list and the length of another at once.
func readsOfLists(x, y string) [][]string {
	const script = "return {redis.call('LRANGE', KEYS[1] or ARGV[1], 0, -1), redis.call('LLEN', KEYS[2] or ARGV[2])}"
	declared := evalOf(script, "2 "+x+" "+y)
	return [][]string{
		{"MULTI", "LRANGE " + x + " 0 -1", "LLEN " + y, "EXEC"},
		{"WATCH " + x + "quiet", "MULTI", "LRANGE " + x + " 0 -1", "LLEN " + y, "EXEC"},
		{declared},
		{declared, declared, declared, declared},
		{evalOf(script, "0 "+x+" "+y)},
	}
}

// wantEqualLengths reads two lists in every way.
func (s *session) wantEqualLengths(x, y string) {
	s.t.Helper()
	for _, lines := range readsOfLists(x, y) {
		got := s.pipeline(lines...)[len(lines)-1]
		if len(got.Items) != 2 || len(got.Items[0].Items) != int(got.Items[1].Int) {
			s.t.Errorf("%q returned %.200s", lines, got)
		}
	}
}

func TestRP7_ReadsOfCollectionsWriteNoLogEntry(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		s := c.connect(plainPort, 0)
		s.want(forEach([]string{low, low + "2", high}, "RPUSH $key a b c", "3")...)
		if n := c.entriesOf(func() { s.wantEqualLengths(low, low+"2"); s.wantEqualLengths(low, high) }); n > 0 {
			t.Errorf("the reads took %d log entries", n)
		}
		s.want("WATCH "+high, "OK", "LPOP "+high, `"a"`, "MULTI", "OK", "LLEN "+low, "QUEUED", "EXEC", "(nil)")
		got := s.pipeline("MULTI", "SCARD "+low, "PING", "LLEN "+low, "EXEC")[4].Items
		if len(got) != 3 || !strings.HasPrefix(got[0].Text, "WRONGTYPE") || got[2].Int != 3 {
			t.Errorf("EXEC returned %v", got)
		}
		c.wantNoMemoryHeld()
	})
}

func TestRP7_ReadsOfCollectionsWorkOnAFullDisk(t *testing.T) {
	var disk *quotafs.FS
	options := nodetest.Options{
		Nodes:     1,
		Configure: func(_ int, c *config.Config) { c.LowSpace, c.BallastSize = 16*mib, -1 },
		WrapDisk: func(_ int, fs vfs.FS) vfs.FS {
			var err error
			if disk, err = quotafs.New(fs, "/data", 400*mib); err != nil {
				t.Error(err)
			}
			return disk
		},
	}
	withCluster(t, options, func(t *testing.T, c *cluster) {
		s := c.connect(plainPort, 0)
		s.want(forEach([]string{low, high}, "RPUSH $key a b c", "3")...)
		disk.FillUp(64 << 10)
		c.eventually("even deletes are refused", func() bool { return strings.HasPrefix(s.do("DEL k").Text, "OOM") })
		s.wantEqualLengths(low, low)
		s.wantEqualLengths(low, high)
	})
}

func TestRP7_ReadsOfBusyCollectionsMakeProgress(t *testing.T) {
	for _, other := range []string{low + "2", high} {
		withCluster(t, nodetest.Options{Latency: hop}, func(t *testing.T, c *cluster) {
			c.lead(low, 0)
			c.lead(high, 0)
			for _, change := range []string{"RPUSH $key $n", "RPUSH $key $n", "LTRIM $key -40 -1"} {
				both := []string{strings.Replace(change, "$key", low, 1), strings.Replace(change, "$key", other, 1)}
				defer c.keepWriting(0, "MULTI", both[0], both[1], "EXEC")()
			}
			for range 3 {
				time.Sleep(20 * hop)
				c.connect(plainPort, 1).wantEqualLengths(low, other)
			}
		})
	}
}
