package commands

import (
	"bytes"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cli"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/node/nodetest"
)

// moveToken keeps moving one key among some names, so that exactly one of them exists at any moment.
func (s site) moveToken(names []string) (stop func()) {
	s.must(s.kv.Put(s.Context(), names[0], []byte("token")))
	var running sync.WaitGroup
	var stopped atomic.Bool
	running.Go(func() {
		for i := 0; !stopped.Load(); i++ {
			move := s.kv.Txn().Then(client.OpDelete(names[i%len(names)]), client.OpPut(names[(i+1)%len(names)], []byte("token")))
			if _, err := move.Commit(s.Context(), client.CrossSlot()); err != nil {
				s.Error(err)
				return
			}
		}
	})
	return func() {
		stopped.Store(true)
		running.Wait()
	}
}

func TestRG2_EveryReadOfSeveralKeysShowsOneMoment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := siteOf(t, nodetest.Options{Nodes: 5, Shards: 6, Latency: time.Millisecond})
		names := strings.Fields("p/a/1 p/b/2 p/a/3 p/b/4 p/a/5 p/b/6")
		defer s.moveToken(names)()
		const oneKey = `p/\w/\d\ttoken\n`
		for _, read := range []struct {
			command string
			code    int
			want    string
		}{
			{"scan p/", exit.OK, oneKey},
			{"scan p/ --order slot", exit.OK, oneKey},
			{"get p/ --prefix", exit.OK, oneKey},
			{"get " + strings.Join(names, " "), exit.NotFound, oneKey},
			{"ttl " + strings.Join(names, " "), exit.NotFound, `p/\w/\d\tnone\n`},
			{"ls p/", exit.OK, `p/\w/\n`},
			{"ls p/ --bytes", exit.OK, `p/\w/\t1\t10\n`},
			{"count p/", exit.OK, `1\n`},
			{"count p/ --bytes", exit.OK, `1\t10\n`},
			{"export", exit.OK, `{.*}\n`},
			{"watch p/ --prefix --initial --limit 1", exit.OK, `reset\nitem\t` + oneKey + `synced\n`},
			{"watch p/a/ p/b/ --prefix --initial --limit 1", exit.OK, `reset\nitem\t` + oneKey + `synced\n`},
		} {
			want := regexp.MustCompile(`\A` + read.want + `\z`)
			for round := range 12 {
				time.Sleep(time.Duration(round) * time.Millisecond) // to meet another phase of the writer
				if got := s.run(t.Context(), read.code, "", strings.Fields(read.command)...); !want.MatchString(got) {
					t.Errorf("%s printed %q", read.command, got)
					break
				}
			}
		}
	})
}

// stall starts a command whose reader pauses after the first line. finish reads the rest.
func (s site) stall(args ...string) (finish func(code int) (stdout, stderr string)) {
	r, w := io.Pipe()
	var stderr bytes.Buffer
	exit := make(chan int, 1)
	go func() {
		defer w.Close()
		exit <- cli.Run(s.Context(), cli.System{
			Args: append(args, "--endpoints", s.cluster.Servers[0].Address()), Dial: s.cluster.Dial,
			Stdout: w, Stderr: &stderr, Getenv: func(name string) string { return map[string]string{"HOME": s.home, "RINGFORT_CERTS": s.certs}[name] },
		})
	}()
	first := make([]byte, len("reset\n")+1) // a watch flushes its first line before it reads any key
	s.must(io.ReadFull(r, first))
	return func(code int) (string, string) {
		s.Helper()
		rest, err := io.ReadAll(r)
		if got := <-exit; got != code || err != nil {
			s.Errorf("%q: exit code %d, want %d: %v\n%s", args, got, code, err, &stderr)
		}
		return string(first) + string(rest), stderr.String()
	}
}

// fillBeyondReadAhead writes more than a client reads ahead, and then the key that every order has last.
func (s site) fillBeyondReadAhead() {
	for i := range 100 {
		s.must(s.kv.Put(s.Context(), "{bar}"+strconv.Itoa(i), bytes.Repeat([]byte("x"), 100<<10)))
	}
	s.kvctl("put", "{foo}last", "old")
}

func TestRG2_OnlyAPiecewiseReadOutlastsItsMoment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := siteOf(t, nodetest.Options{Nodes: 1, Shards: 2})
		s.fillBeyondReadAhead()
		version := 0
		loseMoment := func(command string, code int) (stdout, stderr, newest string) {
			finish := s.stall(strings.Fields(command)...)
			version++
			newest = fmt.Sprint("new", version)
			s.kvctl("put", "{foo}last", newest)
			s.cluster.Servers[0].Crash(0, nil)
			nodetest.StartNodes(t, s.cluster.Servers[0])
			s.cluster.AwaitServed(t)
			stdout, stderr = finish(code)
			return stdout, stderr, newest
		}
		for command, code := range map[string]int{
			"scan": exit.Conflict, "export": exit.Conflict, "watch --prefix --initial --until now": exit.Conflict,
			"watch {bar} {foo} --prefix --initial --until now": exit.Compacted,
		} {
			_, stderr, _ := loseMoment(command, code)
			s.wantIn(stderr, "--piecewise")
			if stdout, _, newest := loseMoment(command+" --piecewise", exit.OK); !strings.Contains(stdout, newest) {
				t.Errorf("%s --piecewise lacks the newest value", command)
			}
		}
		stdout, _, newest := loseMoment("watch --prefix --initial --resync --until now", exit.OK)
		if strings.Count(stdout, "reset\n") != 2 || !strings.HasSuffix(stdout, newest+"\nsynced\n") {
			t.Errorf("with --resync, the watch has %d resets, and ends with %q", strings.Count(stdout, "reset\n"), stdout[len(stdout)-40:])
		}
	})
}

func TestAWatchOfSeveralPrefixesContinuesFromTheMomentOfItsItems(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := siteOf(t, nodetest.Options{Nodes: 1, Shards: 4})
		s.fillBeyondReadAhead()
		finish := s.stall("watch", "{bar}", "{foo}", "--prefix", "--initial", "--until", "now")
		s.kvctl("put", "{foo}last", "new")
		if stdout, _ := finish(exit.OK); !strings.HasSuffix(stdout, "item\t{foo}last\told\nsynced\nput\t{foo}last\tnew\n") {
			t.Errorf("the watch ends with %q", stdout[len(stdout)-80:])
		}
	})
}

func TestOnlyAPageWithAReportKeepsASnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := siteOf(t, nodetest.Options{Nodes: 1, Shards: 2, Configure: nodetest.WithAdmin})
		s.load(exit.OK, numberedRecords(3))
		for kept, commands := range [][]string{{"scan --limit 1", "ls --limit 1"}, {"scan --limit 1 --report"}} {
			for _, command := range commands {
				s.kvctl(strings.Fields(command)...)
				if series, _ := s.cluster.Scrape(t, 0); int(series["ringfort_kept_snapshots"]) != kept {
					t.Errorf("after %s, the node keeps %v snapshots", command, series["ringfort_kept_snapshots"])
				}
			}
		}
	})
}
