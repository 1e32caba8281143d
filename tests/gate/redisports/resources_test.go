package redisports

import (
	"fmt"
	"runtime"
	"runtime/debug"
	"strings"
	"testing"
	"testing/synctest"
)

func (s *session) infoField(name string) (value float64) {
	s.t.Helper()
	_, rest, _ := strings.Cut(s.do("INFO").Text, "\n"+name+":")
	if _, err := fmt.Sscan(rest, &value); err != nil {
		s.t.Fatalf("the field %s of INFO: %v", name, err)
	}
	return value
}

func TestInfoMeasuresResources(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		s := c.connect(plainPort, 0)
		s.want("CONFIG RESETSTAT", "OK")
		s.want("PING", "PONG")
		synctest.Wait()
		s.wantLines("INFO", "total_net_input_bytes:28", "total_net_output_bytes:12", "rejected_connections:0", `maxclients:[1-9]\d+`)

		ballast := make([]byte, 32<<20)
		high := s.infoField("used_memory")
		runtime.KeepAlive(ballast)
		debug.FreeOSMemory()
		if peak := s.infoField("used_memory_peak"); peak < high {
			t.Errorf("the peak is %.0f bytes after %.0f were in use", peak, high)
		}
		if s.infoField("used_memory_rss") == 0 || s.infoField("used_cpu_user")+s.infoField("used_cpu_sys") == 0 {
			t.Error("the process seems to use no memory or no CPU time")
		}
	})
}

func TestMemoryUsageCountsTheBytesOfElements(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		const usage = "return(redis.call('MEMORY','USAGE',KEYS[1]))"
		s, jobs := c.connect(plainPort, 0), strings.Repeat(" "+strings.Repeat("x", 500), 2000)
		s.want("RPUSH jobs"+jobs, "2000", "MEMORY USAGE absent", "(nil)")
		for _, request := range []string{
			"MEMORY USAGE jobs",
			"EVAL " + usage + " 1 jobs",
			"EVAL redis.call('LPOP',KEYS[1]);" + usage + " 1 jobs",
			"EVAL redis.call('RPUSH',KEYS[1],unpack(ARGV));" + usage + " 1 {new}" + jobs,
			"EVAL redis.call('RENAME',KEYS[2],KEYS[1]);" + usage + " 2 {new}er {new}",
		} {
			if got := s.do(request); got.Int < 1e6 || got.Int > 1.1e6 {
				t.Errorf("%.50s: a million bytes are estimated as %s", request, got)
			}
		}
	})
}
