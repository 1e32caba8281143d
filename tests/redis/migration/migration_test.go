package migration

import (
	"context"
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/ringfort/ringfort/cluster/local"
	"github.com/ringfort/ringfort/tests/harness"
	"github.com/ringfort/ringfort/tests/redis/internal/testbed"
)

const timeout = 3 * time.Minute

var (
	python    = flag.String("redis.python", "/usr/bin/python3", "an interpreter that has redis-py")
	firstPort = flag.Int("migration.port", 22600, "the first port of the nodes")
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

// page has the shell blocks of the manual's page.
type page struct{ addresses, check, settings, copy, cutOver, verify, repair, cleanUp, goBack string }

func readPage(t *testing.T) page {
	text, err := os.ReadFile("../../../docs/redis/migrate.md")
	harness.Check(t, err)
	b := regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(string(text), -1)
	if len(b) != 9 {
		t.Fatalf("the page has %d shell blocks, and this test knows 9", len(b))
	}
	return page{b[0][1], b[1][1], b[2][1], b[3][1], b[4][1], b[5][1], b[6][1], b[7][1], b[8][1]}
}

// move is a Redis server, an empty cluster, and a working directory as the page expects it.
type move struct {
	page
	t              *testing.T
	source, target *redis.Client
	clusterPort    string
	dir            string
	env            []string
}

func newMove(t *testing.T) *move {
	c := testbed.StartRingfortWith(t, local.Config{Nodes: 3, FirstPort: *firstPort})
	source, target := startSource(t), c.PlainPorts()[0]
	m := &move{page: readPage(t), t: t, dir: t.TempDir(), source: connect(t, source, 0), target: connect(t, target, 0)}
	m.clusterPort = c.Nodes[0].RedisClusterAddress
	script, err := filepath.Abs("../../../deploy/redis-migrate.py")
	harness.Check(t, err)
	for name, path := range map[string]string{"redis-migrate.py": script, "python3": *python, "kvctl": harness.Program(t, "kvctl")} {
		harness.Check(t, os.Symlink(path, filepath.Join(m.dir, name)))
	}
	m.env = []string{
		"SOURCE=" + source, "TARGET=" + target, "PATH=" + m.dir + ":" + os.Getenv("PATH"),
		"RINGFORT_ENDPOINTS=" + c.Nodes[0].Address, "RINGFORT_CONFIG=" + filepath.Join(m.dir, "contexts.json"), "RINGFORT_TIMEOUT=" + timeout.String(),
	}
	return m
}

// startSource gives a Redis server a free port, since RedisShake cannot use its socket.
func startSource(t *testing.T) (address string) {
	server := redis.NewClient(&redis.Options{Network: "unix", Addr: testbed.StartRedis(t)})
	defer server.Close()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	harness.Check(t, err)
	harness.Check(t, l.Close())
	port := l.Addr().(*net.TCPAddr).Port
	harness.Check(t, server.Do(t.Context(), "CONFIG", "SET", "bind", "127.0.0.1").Err())
	harness.Check(t, server.Do(t.Context(), "CONFIG", "SET", "port", port).Err())
	return l.Addr().String()
}

func connect(t *testing.T, address string, db int) *redis.Client {
	c := redis.NewClient(&redis.Options{Addr: address, DB: db, ReadTimeout: timeout, MaxRetries: -1})
	t.Cleanup(func() { c.Close() })
	return c
}

func (m *move) shell(ctx context.Context, block string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "sh", "-ec", block)
	cmd.Dir, cmd.Env, cmd.WaitDelay = m.dir, m.env, time.Second
	harness.EndWithParent(cmd)
	return cmd
}

// run runs a block of the page, and checks its exit code and that its output has some texts.
func (m *move) run(block string, code int, texts ...string) {
	m.t.Helper()
	ctx, cancel := context.WithTimeout(m.t.Context(), timeout)
	defer cancel()
	cmd := m.shell(ctx, block)
	output, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != code {
		m.t.Fatalf("%s: %v, want exit code %d\n%s", block, err, code, output)
	}
	for _, text := range texts {
		if !strings.Contains(string(output), text) {
			m.t.Errorf("%s: the output lacks %q\n%s", block, text, output)
		}
	}
}

// send runs commands, each of which is a line of words.
func (m *move) send(to *redis.Client, lines ...string) {
	m.t.Helper()
	_, err := to.Pipelined(m.t.Context(), func(p redis.Pipeliner) error {
		for _, line := range lines {
			p.Do(m.t.Context(), words(line)...)
		}
		return nil
	})
	harness.Check(m.t, err)
}

func words(line string) (args []any) {
	for word := range strings.SplitSeq(line, " ") {
		args = append(args, word)
	}
	return args
}

// sample has every type, with collections of several pages.
func sample() []string {
	lines := []string{"SET binary\x00\xff\r\n \x00\xfe", "SET forever v EX 9999999999", "SET session v EX 3600", "XGROUP CREATE stream workers 0 MKSTREAM"}
	for _, format := range []string{"SET key:%d v", "HSET hash %d v", "RPUSH list %d", "SADD set %d", "ZADD zset 0.1 %d", "XADD stream 1-1%03d f v"} {
		for i := range 450 {
			lines = append(lines, fmt.Sprintf(format, i))
		}
	}
	return append(lines, "XREADGROUP GROUP workers a COUNT 3 STREAMS stream >")
}

// keepWriting stands for an application that nobody has stopped. It returns the number of its rounds once
// Redis refuses it.
func (m *move) keepWriting() (wait func() int) {
	rounds := make(chan int, 1)
	go func() {
		for n := 0; ; n++ {
			_, err := m.source.TxPipelined(m.t.Context(), func(p redis.Pipeliner) error {
				p.HIncrBy(m.t.Context(), "live", "rounds", 1)
				for _, format := range []string{"SET live:%d v EX 600", "RPUSH log %d", "XADD stream * n %d", "UNLINK key:%d"} {
					p.Do(m.t.Context(), words(fmt.Sprintf(format, n))...)
				}
				return nil
			})
			if err != nil || !harness.Pause(m.t.Context(), 20*time.Millisecond) {
				rounds <- n
				return
			}
		}
	}()
	return func() int { return <-rounds }
}

// startCopy runs RedisShake until it follows the writes. The page's last command replaces the shell, so that
// it gets the signals.
func (m *move) startCopy() (stop func()) {
	testbed.Program(m.t, "redis-shake")
	log, err := os.Create(filepath.Join(m.dir, "output"))
	harness.Check(m.t, err)
	defer log.Close()
	cmd := m.shell(m.t.Context(), strings.Replace(m.copy, "\nredis-shake ", "\nexec redis-shake ", 1))
	cmd.Stdout, cmd.Stderr = log, log
	harness.Check(m.t, cmd.Start())
	exited := make(chan struct{})
	go func() {
		_ = cmd.Wait() // the verification shows whether it has worked
		close(exited)
	}()
	output := func() string {
		text, _ := os.ReadFile(log.Name())
		return string(text)
	}
	m.t.Cleanup(func() {
		if <-exited; m.t.Failed() {
			m.t.Log(output())
		}
	})
	harness.Eventually(m.t, "RedisShake follows the writes", timeout, func() bool { return strings.Contains(output(), "syncing aof") })
	return func() {
		harness.Eventually(m.t, "RedisShake exits at Ctrl-C", timeout, func() bool { return cmd.Process.Signal(os.Interrupt) != nil })
	}
}

func TestTheProcedureCopiesALiveRedis(t *testing.T) {
	m := newMove(t)
	m.send(m.source, sample()...)
	m.send(connect(t, m.source.Options().Addr, 5), "HSET other database 5")
	rounds := m.keepWriting()
	m.run(m.check, 0, "'forever': its TTL will be capped")
	m.run(m.settings, 0)
	stop := m.startCopy()
	m.run(m.cutOver, 0)
	stop()
	m.run(m.verify, 0, "database 5: compared 1 keys")
	m.run(m.cleanUp, 0)
	written := rounds()
	if copied, err := m.target.HGet(t.Context(), "live", "rounds").Int(); err != nil || copied != written || written == 0 {
		t.Errorf("Redis has acknowledged %d rounds, and the copy has %d: %v", written, copied, err)
	}
	t.Logf("%d transactions were written during the copy", written)
	m.run(m.goBack, 0)
	m.send(m.source, "SET back v")
}

func TestTheCheckNamesWhatWouldBeRefused(t *testing.T) {
	m := newMove(t)
	m.send(m.source, sample()...)
	m.send(m.source, "SET large "+strings.Repeat("x", 1<<20+1), "SET fits "+strings.Repeat("x", 1<<20), "SET  empty", "SET "+strings.Repeat("k", 4097)+" v",
		"RPUSH list "+strings.Repeat("x", 15<<20), "SADD set "+strings.Repeat("x", 8<<20), "PFADD visitors a", "GEOADD places 1 1 a", "SLOWLOG LEN")
	m.send(m.target, "SET old v")
	m.run(m.check, 1, "'large': its value has 1048577 bytes", "bytes, not 0", "bytes, not 4097", "'list': an element has", "'set': a field or member has",
		"'visitors': it is a HyperLogLog", "problem: command PFADD", "problem: command GEOADD", "note: command SLOWLOG|LEN", "is not empty", "\n9 problems")
	m.run("kvctl settings set max-value-bytes 2MiB", 0)
	harness.Eventually(t, "the node has the new limit", timeout, func() bool {
		return strings.Contains(m.target.Info(t.Context(), "limits").Val(), "max_value_bytes:2097152")
	})
	m.run(m.check, 1, "\n8 problems")
}

func TestTheCheckOfTheCopyFindsEachDifference(t *testing.T) {
	m := newMove(t)
	m.run(m.settings, 0)
	m.send(m.source, sample()...)
	m.send(m.target, sample()...)
	m.run(m.verify, 0, "compared 458 keys")
	m.run(strings.ReplaceAll(m.verify, "$SOURCE", "$SOURCE/0"), 2, "a URL names a database")
	m.send(m.target, "DEL key:1", "SET key:2 w", "SET extra v", "PERSIST session", "HSET hash 449 w", "LSET list 449 w", "SREM set 449",
		"ZADD zset 0.2 449", "XACK stream workers 1-1000")
	m.send(m.target, "DEL key:3", "RPUSH key:3 v", "EXPIRE key:4 3600")
	m.send(connect(t, m.target.Options().Addr, 7), "SET stray v")
	m.run(m.verify, 1, "'key:1': it is missing", "'extra': it exists only", "'session': its TTL", "'key:2': its value differs",
		"'hash': field '449' differs", "'list': element 449 differs", "'set': member '449' is missing", "'key:3': it is a string, but a list",
		"member '449' has the score 0.1, but 0.2", "group 'workers' has 3 pending", "database 7, key 'stray'", "\n12 problems")

	m.run(m.repair, 2, "still accepts writes")
	m.send(m.source, "XGROUP CREATE empty g 0 MKSTREAM", "XADD emptied 5-5 f v", "XDEL emptied 5-5", "HSET brief f v", "EXPIRE brief 3600",
		"XREADGROUP GROUP workers b COUNT 300 STREAMS stream >", "SET binary\x00\xff\r\n new", "SET forever new KEEPTTL")
	for range 20 { // more than one request may have
		m.send(m.source, "RPUSH wide "+strings.Repeat("x", 1<<20))
	}
	m.send(m.source, "MSET moved:1 1 moved:2 1", "CONFIG SET min-replicas-to-write 99")
	m.run(m.repair, 2, "lacks the marker")
	m.send(m.target, "MSET moved:1 1 moved:2 1")
	m.run(m.repair, 0, "\n0 problems")
	if id, err := m.target.Do(t.Context(), "XADD", "emptied", "5-*", "f", "v").Text(); id != "5-6" {
		t.Errorf("the repaired stream continues with %q, want 5-6: %v", id, err)
	}
	if pending, err := m.target.XPending(t.Context(), "stream", "workers").Result(); err != nil || pending.Consumers["b"] != 300 {
		t.Errorf("the repaired group has %+v, want 300 entries of b: %v", pending, err)
	}

	m.send(m.source, "CONFIG SET min-replicas-to-write 0", "XDEL stream 1-1000", "CONFIG SET min-replicas-to-write 99")
	m.run(m.repair, 1, "problem: database 0, key 'stream': group 'workers' has 303 pending", "\n1 problems")

	m.run(m.cleanUp, 0)
	m.send(m.target, "SET new v")
	m.run(m.repair, 2, "lacks the marker")
	harness.Check(t, m.target.Get(t.Context(), "new").Err())
}

func TestTheRepairRestoresRoundedScores(t *testing.T) {
	m := newMove(t)
	lines := []string{"ZADD small 0.1234567 a", "ZADD times 1799040314.1234567 first", "EXPIRE times 3600"}
	for i := range 450 {
		lines = append(lines, fmt.Sprintf("ZADD tiny %de-9 m%d", i, 999-i), fmt.Sprintf("ZADD times %d m%d", i, i))
	}
	m.send(m.source, lines...)
	m.run(m.check, 0, "'tiny': RedisShake will round", "'times': RedisShake will round scores such as 1799040314.1234567")
	m.run(m.settings, 0)
	stop := m.startCopy()
	m.send(m.source, "ZPOPMIN tiny 10")
	m.run(m.cutOver, 0)
	stop()
	m.run(m.verify, 1, "member 'first' has the score 1799040314.1234567, but 1799040314.123457", "\n2 problems")
	m.run(m.repair, 0)
	for _, key := range []string{"small", "times", "tiny"} {
		want := m.source.ZRangeWithScores(t.Context(), key, 0, -1).Val()
		if got := m.target.ZRangeWithScores(t.Context(), key, 0, -1).Val(); len(want) == 0 || !slices.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", key, got, want)
		}
	}
}

func TestTheCheckLooksAtTheWholeTarget(t *testing.T) {
	m := newMove(t)
	m.send(connect(t, m.source.Options().Addr, 5), "SET k v")
	m.run(strings.ReplaceAll(m.check, "$TARGET", m.clusterPort), 2, "use the plain port")
	m.send(connect(t, m.target.Options().Addr, 7), "SET stray v")
	m.run(m.check, 1, "database 7: the target is not empty")
}
