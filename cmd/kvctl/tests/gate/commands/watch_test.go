package commands

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/ringfort/ringfort/client/kvtest"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cli"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
)

// listen lets kvctl reach a server that listens in memory only.
func listen(t *testing.T, s *kvtest.Server) (endpoint string) {
	proxy, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var open sync.WaitGroup
	pass := func(to, from net.Conn) {
		_, _ = io.Copy(to, from)
		to.Close()
	}
	open.Go(func() {
		for {
			near, err := proxy.Accept()
			if err != nil {
				return
			}
			far, err := s.Dial(context.Background(), "")
			if err != nil {
				near.Close()
				continue
			}
			open.Go(func() { pass(far, near) })
			open.Go(func() { pass(near, far) })
		}
	})
	t.Cleanup(func() {
		proxy.Close()
		open.Wait()
	})
	return proxy.Addr().String()
}

// interrupting is a standard output at whose third write somebody presses ^C.
type interrupting struct {
	bytes.Buffer
	writes    int
	interrupt func()
}

func (w *interrupting) Write(p []byte) (int, error) {
	if w.writes++; w.writes == 3 {
		w.interrupt()
	}
	return w.Buffer.Write(p)
}

// Who reads a watch line by line must not meet half of one when it ends in the middle
// of what there is.
func TestInterruptedWatchEndsWithAWholeLine(t *testing.T) {
	s := kvtest.NewServer(t)
	c := s.Client()
	for i := range 300 {
		if _, err := c.Put(t.Context(), fmt.Sprint("k", i), bytes.Repeat([]byte("x"), 30_000+i)); err != nil {
			t.Fatal(err)
		}
	}
	ctx, cancel := context.WithCancelCause(t.Context())
	out, stderr := &interrupting{interrupt: func() { cancel(exit.ErrInterrupted) }}, new(bytes.Buffer)
	code := cli.Run(ctx, cli.System{
		Args:   []string{"watch", "--prefix", "--initial", "-o", "ndjson", "--endpoints", listen(t, s)},
		Stdout: out, Stderr: stderr, Getenv: func(string) string { return "" },
	})
	text := out.String()
	if lines := strings.Count(text, "\n"); code != exit.OK || lines > 300 || !strings.HasSuffix(text, "}\n") {
		t.Errorf("exit code %d, %d lines, the last ends with %q; %s", code, lines, text[len(text)-10:], stderr)
	}
}

func TestWatchPointsOutPrefixForKeysThatEndInASlash(t *testing.T) {
	s := kvtest.NewServer(t)
	if _, err := s.Client().Put(t.Context(), "a/", nil); err != nil {
		t.Fatal(err)
	}
	endpoint := listen(t, s)
	for args, hints := range map[string]int{"a/": 1, "a/ b c/": 2, "a/ c/ --prefix": 0} {
		var stderr bytes.Buffer
		code := cli.Run(t.Context(), cli.System{
			Args:   append([]string{"watch", "--initial", "--limit", "1", "--endpoints", endpoint}, strings.Fields(args)...),
			Stdout: io.Discard, Stderr: &stderr, Getenv: func(string) string { return "" },
		})
		if code != exit.OK || strings.Count(stderr.String(), "--prefix watches all keys") != hints {
			t.Errorf("%s: exit code %d, want %d hints in %q", args, code, hints, &stderr)
		}
	}
}
