package commands

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/kvtest"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cli"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
)

// registry runs kvctl against a server in a bubble.
type registry struct {
	*testing.T
	server *kvtest.Server
	kv     *client.Client
}

func withRegistry(t *testing.T, test func(registry)) {
	synctest.Test(t, func(t *testing.T) {
		s := kvtest.NewServer(t)
		test(registry{t, s, s.Client()})
	})
}

// start runs a command for a second. The result interrupts it, if it still runs, and checks its exit
// code and its output.
func (r registry) start(args ...string) (end func(code int, texts ...string) (stdout string)) {
	ctx, interrupt := context.WithCancelCause(r.Context())
	var stdout, stderr bytes.Buffer
	home, exited := r.TempDir(), make(chan int, 1)
	go func() {
		exited <- cli.Run(ctx, cli.System{
			Args: append(args, "--endpoints", "127.0.0.1:1"), Stdout: &stdout, Stderr: &stderr, Dial: r.server.Dial,
			Getenv: func(name string) string { return map[string]string{"HOME": home}[name] },
		})
	}()
	time.Sleep(time.Second)
	return func(code int, texts ...string) string {
		r.Helper()
		interrupt(exit.ErrInterrupted)
		if got := <-exited; got != code {
			r.Errorf("%q: exit code %d, want %d:\n%s", args, got, code, &stderr)
		}
		for _, text := range texts {
			if !strings.Contains(stdout.String()+stderr.String(), text) {
				r.Errorf("%q: the output lacks %q:\n%s%s", args, text, &stdout, &stderr)
			}
		}
		return stdout.String()
	}
}

func (r registry) wantValue(key, want string) {
	r.Helper()
	item, err := r.kv.Get(r.Context(), key)
	if string(item.Value) != want || err != nil && !errors.Is(err, client.ErrNotFound) {
		r.Errorf("%s is %q, %v; want %q", key, item.Value, err, want)
	}
}

func (r registry) must(_ any, err error) {
	if r.Helper(); err != nil {
		r.Fatal(err)
	}
}

func TestRegisterKeepsAKeyUntilItIsInterrupted(t *testing.T) {
	withRegistry(t, func(r registry) {
		end := r.start("register", "svc/a", "here", "--ttl", "3s")
		r.must(r.kv.Put(r.Context(), "svc/stored", []byte("1")))
		time.Sleep(10 * time.Second)
		r.start("get", "svc/a", "-o", "ndjson")(exit.OK, `"ephemeral":true`)
		r.start("scan", "svc/", "-o", "ndjson")(exit.OK, `"ephemeral":true`)
		r.start("watch", "svc/a", "--initial", "-o", "ndjson")(exit.OK, `"ephemeral":true`)
		exported := r.start("export")(exit.OK, "svc/stored", "the export leaves out 1 ephemeral key\n")
		if strings.Contains(exported, "svc/a") {
			t.Errorf("the export has the ephemeral key:\n%s", exported)
		}
		r.start("register", "svc/a", "other", "--if-absent")(exit.Condition)
		r.start("register", "svc/a", "other", "--ttl", "1s")(exit.Usage, "--ttl")

		r.must(r.kv.Delete(r.Context(), "svc/a"))
		time.Sleep(10 * time.Second)
		r.wantValue("svc/a", "here")
		end(exit.OK, "registered svc/a", "registered again", "unregistered svc/a")
		r.wantValue("svc/a", "")
	})
}

func TestRegisterReportsALostKey(t *testing.T) {
	withRegistry(t, func(r registry) {
		replaced, deleted := r.start("register", "a", "1"), r.start("register", "b", "1", "--no-restore")
		r.must(r.kv.Put(r.Context(), "a", []byte("taken")))
		r.must(r.kv.Delete(r.Context(), "b"))
		time.Sleep(30 * time.Second)
		replaced(exit.Lost, "another writer has replaced it")
		deleted(exit.Lost, "expired or was deleted")
		r.wantValue("a", "taken")
	})
}

func TestRegisterReportsOutages(t *testing.T) {
	withRegistry(t, func(r registry) {
		outage := r.server.FailNext(kvtest.Match{Kind: kvtest.Watch, Times: kvtest.Forever}, client.ErrUnavailable)
		end := r.start("register", "a", "1")
		time.Sleep(15 * time.Second)
		outage.Lift()
		time.Sleep(15 * time.Second)
		r.server.FailNext(kvtest.Match{Kind: kvtest.Delete, Times: kvtest.Forever}, client.ErrUnavailable)
		end(exit.Interrupted, "shard is unavailable", "available again", "waiting up to 10s for the key's shard to delete a;", "may remain until its TTL")
	})
}
