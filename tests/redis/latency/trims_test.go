package latency

import (
	"context"
	"flag"
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/tests/harness"
	"github.com/ringfort/ringfort/tests/redis/internal/testbed"
	"github.com/ringfort/ringfort/tests/respclient"
)

var (
	trimmed  = flag.Int("trim.elements", 0, "how many elements each trim removes, out of twice as many; 0 measures nothing")
	observed = flag.Duration("trim.observe", 30*time.Second, "how long writes are timed from the trim on, which should cover its purge")
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

// TestMeasureWritesDuringTrims prints the slowest SET in the slot of a collection, before and after a trim.
func TestMeasureWritesDuringTrims(t *testing.T) {
	n := *trimmed
	if n == 0 {
		t.Skip("this is a benchmark; set -trim.elements")
	}
	address := testbed.StartRingfort(t, false).PlainPorts()[0]
	for _, row := range []struct{ name, add, trim, length string }{
		{"LTRIM", "RPUSH @ element-#", fmt.Sprintf("LTRIM @ %d -1", n), "LLEN @"},
		{"XTRIM", "XADD @ # f v", fmt.Sprintf("XTRIM @ MINID %d", n+1), "XLEN @"},
		{"XADD", "XADD @ # f v", fmt.Sprintf("XADD @ MAXLEN %d * f v", n), "XLEN @"},
		{"ZREMRANGEBYSCORE", "ZADD @ # member-#", fmt.Sprintf("ZREMRANGEBYSCORE @ -inf %d", n), "ZCARD @"},
		{"ZREMRANGEBYRANK", "ZADD @ 0 member-#", fmt.Sprintf("ZREMRANGEBYRANK @ %d %d", n/2, n/2+n-1), "ZCARD @"},
	} {
		t.Run(row.name, func(t *testing.T) {
			c, other := connect(t, address, row.name), connect(t, address, "{"+row.name+"}other")
			c.fill(row.add, 2*n)
			before := other.slowestWrite(*observed / 10)
			after := make(chan time.Duration)
			go func() { after <- other.slowestWrite(*observed) }()
			began := time.Now()
			c.send(row.trim)
			took := time.Since(began)
			t.Logf("removing %d elements took %v; the slowest other write took %v, and %v before", n, took, <-after, before)
			if left := c.send(row.length).Int; left != int64(n) {
				t.Errorf("%d elements are left", left)
			}
		})
	}
}

// connection sends commands in which @ stands for its key.
type connection struct {
	t    *testing.T
	conn *respclient.Conn
	key  string
}

func connect(t *testing.T, address, key string) connection {
	conn, err := net.Dial("tcp", address)
	harness.Check(t, err)
	c := connection{t, respclient.NewConn(conn), key}
	t.Cleanup(c.conn.Close)
	return c
}

// send returns the last reply of a pipeline.
func (c connection) send(lines ...string) (last respclient.Reply) {
	var commands [][]string
	for _, line := range lines {
		commands = append(commands, strings.Fields(strings.Replace(line, "@", c.key, 1)))
	}
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	defer cancel()
	replies, err := c.conn.Pipeline(ctx, commands...)
	for i := 0; i < len(replies) && last.Kind != respclient.Error; i++ {
		last = replies[i]
	}
	if err != nil || last.Kind == respclient.Error {
		c.t.Errorf("%s: %v, %v", lines[0], last, err)
	}
	return last
}

// fill repeats a command with the numbers from 1 to n in place of #.
func (c connection) fill(add string, n int) {
	var lines []string
	for i := 1; i <= n && !c.t.Failed(); i++ {
		lines = append(lines, strings.ReplaceAll(add, "#", strconv.Itoa(i)))
		if len(lines) == 1000 || i == n {
			c.send(lines...)
			lines = nil
		}
	}
}

func (c connection) slowestWrite(period time.Duration) (slowest time.Duration) {
	for end := time.Now().Add(period); time.Now().Before(end) && !c.t.Failed(); {
		began := time.Now()
		c.send("SET @ v")
		slowest = max(slowest, time.Since(began))
	}
	return slowest
}
