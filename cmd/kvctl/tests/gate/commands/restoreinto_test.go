package commands

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/tests/respclient"
)

const redisAddress = "n1.test:6379"

func newRedisSite(t *testing.T) site {
	return siteOf(t, nodetest.Options{Nodes: 1, Shards: 3, Configure: func(_ int, c *config.Config) { c.RedisListen = redisAddress }})
}

// connect returns a function that sends a pipeline to database 1, and returns the last reply.
func (s site) connect() func(lines ...string) respclient.Reply {
	raw, err := s.cluster.Dial(s.Context(), redisAddress)
	s.must(nil, err)
	conn := respclient.NewConn(raw)
	s.Cleanup(conn.Close)
	s.must(conn.Do(s.Context(), "SELECT", "1"))
	return func(lines ...string) (last respclient.Reply) {
		s.Helper()
		var commands [][]string
		for _, line := range lines {
			commands = append(commands, strings.Fields(line))
		}
		replies, err := conn.Pipeline(s.Context(), commands...)
		if err != nil {
			s.Error(err)
		}
		for i, reply := range replies {
			if reply.Kind == respclient.Error {
				s.Errorf("%.50s: %s", lines[i], reply)
			}
			last = reply
		}
		return last
	}
}

// recordAround backs up, and records two rounds of changes. It returns the arguments of a restore to the time between them.
func (s site) recordAround(before, after func()) (restore func(flags string) []string) {
	dir := s.TempDir()
	following, interrupt := context.WithCancelCause(s.Context())
	var follower sync.WaitGroup
	defer follower.Wait()
	defer interrupt(exit.ErrInterrupted)
	follower.Go(func() { s.run(following, exit.OK, "", "backup", "follow", "--to", dir, "--every", "1s") })
	time.Sleep(2 * time.Second)
	before()
	time.Sleep(2 * time.Second)
	at := time.Now().Format(time.RFC3339Nano)
	time.Sleep(2 * time.Second)
	after()
	time.Sleep(3 * time.Second)
	return func(flags string) []string {
		return append([]string{"backup", "restore", "--from", dir, "--at", at}, strings.Fields(flags)...)
	}
}

func TestBK6_ARestoreUnderAnotherNameChangesNoLiveKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newRedisSite(t)
		redis := s.connect()
		s.load(exit.OK, everyType)
		s.load(exit.OK, longList("a/long", 300), "--database", "1")
		redis("MSET a/kept 1 a/changed 1 a/deleted 1", "RPUSH b/{in} x", "RPUSH a/{out} y")
		var then, zero string
		restore := s.recordAround(func() {
			redis("MSET a/changed 2 a/added 2", "DEL a/deleted", "EXPIRE a/kept 3600", "LPOP a/long")
			redis("RENAME b/{in} a/{in}")
			redis("RENAME a/{out} b/{out}")
			redis("RPUSH a/{in} z")
			then, zero = s.kvctl("export", "a/", "--database", "1"), s.kvctl("export", "--database", "0")
		}, func() { redis("MSET a/changed 3 a/deleted 3", "DEL a/long") })

		want := s.kvctl("export")
		for _, into := range []string{"old/", "a/old/", "{tag}"} {
			_, stderr := s.outputs(t.Context(), exit.OK, "", restore("--database 1 --prefix a/ --into-prefix "+into)...)
			if strings.Contains(stderr, "hash tags") != (into == "{tag}") {
				t.Errorf("into %s:\n%s", into, stderr)
			}
			want += strings.ReplaceAll(then, `"key":"a/`, `"key":"`+into)
		}
		s.kvctl(restore("--database 0 --into-database 9")...)
		want += strings.ReplaceAll(zero, `{"key"`, `{"db":9,"key"`)
		s.kvctl(restore("--database 1 --prefix a/ --into-database 0")...)
		want += strings.ReplaceAll(then, `"db":1,`, "")
		s.wantLines(want)

		// This is what an interrupted restore leaves.
		redis("DEL old/kept")
		s.load(exit.Usage, `{"db":1,"key":"old/long","list":["a"],"more":true}`)
		s.wantStderr(exit.Conflict, "not empty", restore("--database 1 --prefix a/ --into-prefix old/")...)
		s.wantStderr(exit.OK, `string "old/added" in database 1`, restore("--database 1 --prefix a/ --into-prefix old/ --if-absent")...)

		s.wantStderr(exit.Conflict, "not empty", restore("--database 1 --prefix a/k --into-prefix a/")...)
		s.wantStderr(exit.NotFound, "no selected key", restore("--prefix none --into-prefix other")...)
		s.kvctl("settings", "set", "max-key-bytes", "256")
		for flags, problem := range map[string]string{
			"--into-database 2":                           "one database",
			"--database all --prefix a --into-database 2": "one database",
			"--database 1 --into-database all":            "not a number",
			"--database 1 --into-database 1":              "same as the source",
			"--prefix 61 --hex --into-prefix xy":          "--into-prefix",
			"--database 1 --skipped file":                 "needs --if-absent",
		} {
			s.wantStderr(exit.Usage, problem, restore(flags)...)
		}
		s.wantStderr(exit.Usage, "longest new name needs 259", restore("--database 1 --into-prefix "+strings.Repeat("p", 250))...)
		s.wantLines(want)
	})
}

func TestARestoreCanResumeTTLs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newRedisSite(t)
		redis := s.connect()
		redis("SET a/string 1 EX 24")
		restore := s.recordAround(func() { redis("RPUSH a/list x", "EXPIRE a/list 22", "SET a/brief 1 EX 1") }, func() {})
		time.Sleep(30 * time.Second)

		const into = "--database 1 --prefix a/ --into-prefix old/"
		s.wantStderr(exit.NotFound, "--resume-ttls", restore(into)...)
		s.kvctl(restore(into + " --resume-ttls")...)
		for key, want := range map[string]string{"old/string": "20", "old/list": "20", "old/brief": "-2"} {
			if got := redis("TTL " + key).String(); got != want {
				t.Errorf("%s has the TTL %s, want %s", key, got, want)
			}
		}
	})
}

// This follows "Undo FLUSHDB" in docs/operate/restore.md.
func TestUndoingFLUSHDBBringsBackQueuesThatAreInUse(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	const skippedShown = 5 // keys of each type that a restore names
	const jobs, batch, counters = 30_000, 1000, 50
	synctest.Test(t, func(t *testing.T) {
		s := newRedisSite(t)
		redis, worker := s.connect(), s.connect()
		var names []string
		for i := range jobs {
			names = append(names, strconv.Itoa(i))
		}
		count := func() {
			for i := range counters {
				redis(fmt.Sprint("INCR counter:", i))
			}
		}
		restore := s.recordAround(func() {
			for some := range slices.Chunk(names, batch) {
				redis("LPUSH jobs " + strings.Join(some, " "))
				redis("LPUSH mail " + strings.Join(some, " "))
			}
			count()
		}, func() {
			redis("FLUSHDB")
			redis("LPUSH jobs new")
			count()
		})
		popped := make(chan string, 1)
		go func() { popped <- worker("BRPOP mail 60").String() }()
		synctest.Wait()

		file := filepath.Join(t.TempDir(), "skipped.ndjson")
		_, stderr := s.outputs(t.Context(), exit.OK, "", append(restore("--database 1 --if-absent --skipped"), file)...)
		if !strings.Contains(stderr, `skipped the list "jobs" in database 1`) || strings.Count(stderr, "counter:") != skippedShown || !strings.Contains(stderr, "and 45 more") {
			t.Errorf("the restore printed:\n%s", stderr)
		}
		listed, err := os.ReadFile(file)
		if lines := strings.Fields(string(listed)); len(lines) != counters+1 || !slices.Contains(lines, `{"db":1,"key":"jobs","type":"list"}`) {
			t.Errorf("the skipped keys are %s, %v", listed, err)
		}
		if got, left := <-popped, redis("LLEN mail").String(); got != `["mail" "0"]` || left != strconv.Itoa(jobs-1) {
			t.Errorf("the waiting worker got %s, and left %s jobs", got, left)
		}

		s.kvctl(restore("--database 1 --prefix jobs --into-prefix undo:{jobs}")...)
		for some := range slices.Chunk(append([]string{"new"}, names...), batch) {
			redis(slices.Repeat([]string{"LMOVE undo:{jobs} jobs RIGHT LEFT"}, batch)...)
			if got := worker(fmt.Sprint("RPOP jobs ", batch)).String(); got != fmt.Sprintf("%q", some) {
				t.Fatalf("the worker got %.50s, want the jobs from %s on", got, some[0])
			}
		}
		s.kvctl("delete-range", "undo:{jobs}", "--database", "1", "--yes")
	})
}
