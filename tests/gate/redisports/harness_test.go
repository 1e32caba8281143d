package redisports

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
	"github.com/ringfort/ringfort/tests/respclient"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// port is one of the listeners of a node.
type port int

const (
	plainPort   port = 6379
	clusterPort port = 6380
	adminPort   port = 7402
	httpPort    port = 7601
)

func (p port) of(node int) string { return fmt.Sprintf("n%d.test:%d", node+1, p) }

// With two shards, keys with these hash tags are on different ones.
const (
	low   = "{bar}" // slot 5061
	lower = "{b}"   // slot 3300
	high  = "{foo}" // slot 12182
)

// cluster is a set of real nodes in a bubble.
type cluster struct {
	*nodetest.Cluster
	t        *testing.T
	adminTLS *tls.Config // nil without certificates
}

func withPorts(o nodetest.Options) nodetest.Options {
	configure := o.Configure
	o.Configure = func(i int, c *config.Config) {
		c.RedisListen, c.RedisClusterListen, c.AdminListen = plainPort.of(i), clusterPort.of(i), adminPort.of(i)
		if configure != nil {
			configure(i, c)
		}
	}
	return o
}

func withCluster(t *testing.T, o nodetest.Options, test func(*testing.T, *cluster)) {
	synctest.Test(t, func(t *testing.T) { test(t, &cluster{Cluster: nodetest.Start(t, withPorts(o)), t: t}) })
}

func withNode(t *testing.T, test func(*testing.T, *cluster)) {
	withCluster(t, nodetest.Options{Nodes: 1}, test)
}

func (c *cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// eventually waits for up to a minute of virtual time.
func (c *cluster) eventually(what string, holds func() bool) {
	c.t.Helper()
	for start := time.Now(); !holds(); time.Sleep(100 * time.Millisecond) {
		if time.Since(start) > time.Minute {
			c.t.Fatalf("still waiting until %s", what)
		}
	}
}

func (c *cluster) id(node int) string { return string(c.Servers[node].Node().Self().ID) }

func slotOf(key string) shardmap.Slot { return shardmap.SlotOf([]byte(key)) }

func (c *cluster) recordOf(key string) shardmap.Record {
	up := c.Servers[slices.IndexFunc(c.Servers, (*nodetest.Server).Up)]
	record, _ := up.Node().Map().Lookup(slotOf(key))
	return record
}

// leader waits for the leader of a shard.
func (c *cluster) leader(shard shardmap.ShardID) (node int) {
	c.t.Helper()
	c.eventually("the shard has a leader", func() bool {
		node = slices.IndexFunc(c.Servers, func(s *nodetest.Server) bool {
			if !s.Up() {
				return false
			}
			g, here := s.Node().Store().Group(shard)
			return here && g.Status().Ready
		})
		return node >= 0
	})
	return node
}

func (c *cluster) leaderOf(key string) int { return c.leader(c.recordOf(key).Shard) }

// adminAt returns a client for the node that leads a shard.
func (c *cluster) adminAt(shard shardmap.ShardID) adminv1.AdminClient {
	conn := c.Conn(c.leader(shard))
	c.t.Cleanup(func() { conn.Close() })
	return adminv1.NewAdminClient(conn)
}

// lead makes a node the leader of a key's shard, and waits until the others can know that.
func (c *cluster) lead(key string, node int) {
	c.t.Helper()
	shard := c.recordOf(key).Shard
	c.eventually("the leadership has moved", func() bool {
		if c.leader(shard) == node {
			return true
		}
		// A replica that is still catching up is refused, so the request is repeated.
		_, _ = c.adminAt(shard).TransferLeader(c.t.Context(), &adminv1.TransferLeaderRequest{Shard: uint64(shard), ToNode: c.id(node)})
		return false
	})
	time.Sleep(time.Second)
}

// split makes the slot of a key the first one of a new shard.
func (c *cluster) split(key string) {
	c.t.Helper()
	record := c.recordOf(key)
	_, err := c.adminAt(shardmap.SystemShard).SplitShard(c.t.Context(),
		&adminv1.SplitShardRequest{Shard: uint64(record.Shard), At: uint32(slotOf(key)), ArcEpoch: record.ArcEpoch})
	c.must(err)
	c.eventually("the map has the new shard", func() bool { return c.recordOf(key).Arc.From == slotOf(key) })
	c.must(c.AwaitLeaders(c.t.Context()))
}

func (c *cluster) metrics(node int) string {
	c.t.Helper()
	synctest.Wait()
	web := http.Client{Transport: &http.Transport{
		TLSClientConfig: c.adminTLS,
		DialContext:     func(ctx context.Context, _, address string) (net.Conn, error) { return c.Dial(ctx, address) },
	}}
	defer web.CloseIdleConnections()
	scheme := "http://"
	if c.adminTLS != nil {
		scheme = "https://"
	}
	response, err := web.Get(scheme + adminPort.of(node) + "/metrics")
	c.must(err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	c.must(err)
	return string(text)
}

// heldBytes is what the first node has charged to --max-client-memory.
func (c *cluster) heldBytes() int {
	c.t.Helper()
	_, rest, _ := strings.Cut(c.metrics(0), "\nringfort_kv_held_bytes ")
	number, _, _ := strings.Cut(rest, "\n")
	value, err := strconv.ParseFloat(number, 64)
	c.must(err)
	return int(value)
}

func (c *cluster) wantNoMemoryHeld() {
	c.t.Helper()
	if held := c.heldBytes(); held != 0 {
		c.t.Errorf("%d bytes are still charged to clients", held)
	}
}

// session is one connection. Its commands are lines of words.
type session struct {
	t    *testing.T
	raw  net.Conn
	conn *respclient.Conn
}

func (c *cluster) dial(p port, node int) net.Conn {
	c.t.Helper()
	conn, err := c.Dial(c.t.Context(), p.of(node))
	c.must(err)
	c.t.Cleanup(func() { conn.Close() })
	return conn
}

func (c *cluster) connect(p port, node int) *session { return newSession(c.t, c.dial(p, node)) }

func newSession(t *testing.T, conn net.Conn) *session {
	conn = packets{conn}
	return &session{t: t, raw: conn, conn: respclient.NewConn(conn)}
}

// packets divides writes, because a connection of nodetest accepts one of any size without blocking.
type packets struct{ net.Conn }

func (p packets) Write(data []byte) (written int, err error) {
	for packet := range slices.Chunk(data, 64<<10) {
		n, err := p.Conn.Write(packet)
		if written += n; err != nil {
			return written, err
		}
	}
	return written, nil
}

// try sends commands before it reads any reply, and returns the replies that arrive.
func (s *session) try(lines ...string) ([]respclient.Reply, error) {
	commands := make([][]string, len(lines))
	for i, line := range lines {
		commands[i] = strings.Split(line, " ")
	}
	ctx, cancel := context.WithTimeout(s.t.Context(), 2*time.Minute)
	defer cancel()
	return s.conn.Pipeline(ctx, commands...)
}

func (s *session) pipeline(lines ...string) []respclient.Reply {
	s.t.Helper()
	replies, err := s.try(lines...)
	if err != nil {
		s.t.Fatalf("%.60q: after %d replies: %v", lines[min(len(replies), len(lines)-1)], len(replies), err)
	}
	return replies
}

func (s *session) do(line string) respclient.Reply {
	s.t.Helper()
	return s.pipeline(line)[0]
}

// want sends a pipeline, given as alternating commands and replies. An error may be given by its start.
func (s *session) want(pairs ...string) {
	s.t.Helper()
	s.start(pairs...)()
}

// start is want in the background. The function that it returns waits for the replies and checks them.
func (s *session) start(pairs ...string) (wait func()) {
	var lines []string
	for pair := range slices.Chunk(pairs, 2) {
		lines = append(lines, pair[0])
	}
	var replies []respclient.Reply
	done := make(chan error, 1)
	go func() {
		var err error
		replies, err = s.try(lines...)
		done <- err
	}()
	return func() {
		s.t.Helper()
		if err := <-done; err != nil {
			s.t.Fatalf("%.60q: after %d replies: %v", lines[0], len(replies), err)
		}
		for i, got := range replies {
			if want := pairs[2*i+1]; got.String() != want && (got.Kind != respclient.Error || !strings.HasPrefix(got.Text, want)) {
				s.t.Fatalf("command %d, %.80q, was answered with %.200s; want %.200s", i+1, lines[i], got, want)
			}
		}
	}
}

// send ignores errors, because the node may close the connection before it has read everything.
func (s *session) send(text string) { _, _ = io.WriteString(s.raw, text) }

// rest reads until the node closes the connection, and fails if that does not happen.
func (s *session) rest() string {
	s.t.Helper()
	giveUp := time.AfterFunc(2*time.Minute, func() { s.raw.Close() })
	text, _ := io.ReadAll(s.raw) // TLS reports a connection that was cut
	if !giveUp.Stop() {
		s.t.Fatalf("the connection is still open after %.200q", text)
	}
	return string(text)
}

// fill stores n keys that begin with a prefix, and returns them.
func (s *session) fill(prefix string, n int) (keys []string) {
	s.t.Helper()
	var pairs []string
	for i := range n {
		keys = append(keys, prefix+strconv.Itoa(i))
		pairs = append(pairs, "SET "+keys[i]+" v", "OK")
	}
	s.want(pairs...)
	return keys
}

func texts(r respclient.Reply) (all []string) {
	for _, item := range r.Items {
		all = append(all, item.Text)
	}
	return all
}

func movedTo(key string, node int) string {
	return fmt.Sprintf("MOVED %d %s", slotOf(key), clusterPort.of(node))
}

// Scripts have no spaces, so that they are one word of a command.
const (
	readScript      = "return(redis.call('GET',KEYS[1]))"
	writeScript     = "return(redis.call('SET',KEYS[1],'8'))"
	incrementScript = "local\tn=(redis.call('GET',KEYS[1])or(0))+1;redis.call('SET',KEYS[1],n);return(n)"
)
