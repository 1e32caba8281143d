package commands

import (
	"bytes"
	"context"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client/kvtest"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cli"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdtest"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
)

// timeTeller tells the shard time of a test server, which has no admin services itself.
type timeTeller struct {
	adminv1.UnimplementedAdminServer
	adminv1.UnimplementedHistoryServer
	server *kvtest.Server
}

func (n timeTeller) HistoryTime(context.Context, *adminv1.HistoryTimeRequest) (*adminv1.HistoryTimeResponse, error) {
	return &adminv1.HistoryTimeResponse{TimeUs: uint64(n.server.Now().UnixMicro())}, nil
}

func TestHistoryAndWatchSince(t *testing.T) {
	s := kvtest.NewServer(t, kvtest.WithShards(1), kvtest.WithVirtualTime(), kvtest.WithWatchHistory(5), kvtest.WithPreviousValues("k"))
	endpoints := listen(t, s) + "," + cmdtest.ServeAdmin(t, timeTeller{server: s})
	run := func(args string, wantCode int, want string) {
		t.Helper()
		var out bytes.Buffer
		code := cli.Run(t.Context(), cli.System{
			Args: append(strings.Fields(args), "--endpoints", endpoints), Stdout: &out, Stderr: &out, Getenv: func(string) string { return "" },
		})
		if code != wantCode || !strings.Contains(out.String(), want) {
			t.Errorf("%s: exit code %d and\n%s\nwant %d and\n%s", args, code, &out, wantCode, want)
		}
	}
	write := func(args string) {
		s.Advance(time.Second)
		run(args, exit.OK, "")
	}
	run("history k -o json", exit.OK, "[]\nthe key has not changed since the cluster was created\n")
	write("put k one")
	write("put k two")
	write("del k")
	run("history k", exit.OK, "2000-01-01T00:00:01.000000Z\tput\tone\twas absent\n2000-01-01T00:00:02.000000Z\tput\ttwo\twas: one\n"+
		"2000-01-01T00:00:03.000000Z\tdelete\t\twas: two\nthese are all changes since the cluster was created\n")
	run("history k -o ndjson", exit.OK, `"type":"delete","key":"k","previous":{"found":true,"value":"two","version":946684802000000}`)
	run("watch k --since 2000-01-01T00:00:02Z --previous --limit 1", exit.OK, "put\tk\ttwo\twas: one\n")
	run("watch k --since 2000-01-01T00:00:02Z --until now", exit.OK, "put\tk\ttwo\ndelete\tk\ntoken: ")
	run("watch k --initial --until now", exit.OK, "reset\nsynced\ntoken: ")
	run("watch k --until now", exit.Usage, "needs a start in the past")
	run("watch k --since 1h --until 1m", exit.Usage, "--until now")
	write("put k other --database 1")
	run("history k --database 1", exit.OK, "04.000000Z\tput\tother\twas absent\n")
	s.SetHashField("h", "f", "v")
	run("history h", exit.OK, "\tcollection\thash: create, set \"f\" to \"v\"\n")
	write("put unrelated v")
	run("history k", exit.OK, "was: two\nthese are all changes since 2000-01-01T00:00:01.000001Z\n")
	for _, command := range []string{"history k", "watch k"} {
		run(command+" --since 2000-01-01T00:00:00Z", exit.Compacted, "reaches back only to 2000-01-01T00:00:01.000001Z")
		run(command+" --since latest", exit.Usage, "--since")
		run(command+" --since 2000-01-01T00:00", exit.Usage, "time zone")
	}
	run("watch k --since 1h --initial", exit.Usage, "cannot be used together")
}

func TestAnInterruptedReplayIsNoSuccess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newRedisSite(t)
		s.kvctl("put", "k", "v")
		ctx, interrupt := context.WithCancelCause(t.Context())
		defer interrupt(nil)
		code := cli.Run(ctx, cli.System{
			Args: []string{"watch", "k", "--initial", "--until", "now", "--endpoints", s.cluster.Servers[0].Address()},
			Dial: s.cluster.Dial, Clock: s.clock, Stdout: interrupter(interrupt), Stderr: io.Discard,
			Getenv: func(name string) string { return map[string]string{"HOME": s.home}[name] },
		})
		if code != exit.Interrupted {
			t.Errorf("the exit code is %d", code)
		}
	})
}

// interrupter interrupts a command at its first output.
type interrupter context.CancelCauseFunc

func (cancel interrupter) Write(p []byte) (int, error) {
	cancel(exit.ErrInterrupted)
	return len(p), nil
}
