package respclient

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
)

func TestReplies(t *testing.T) {
	for wire, want := range map[string]string{
		"+OK\r\n": "OK", "-ERR no\r\n": "ERR no", ":-7\r\n": "-7", "$-1\r\n": "(nil)", "*-1\r\n": "(nil)",
		"$0\r\n\r\n": `""`, "$3\r\na\r\n\r\n": `"a\r\n"`, "*2\r\n:1\r\n*1\r\n$1\r\nx\r\n": `[1 ["x"]]`,
	} {
		if got, err := readReply(bufio.NewReader(strings.NewReader(wire)), 0); err != nil || got.String() != want {
			t.Errorf("%q: got %v, %v; want %s", wire, got, err, want)
		}
	}
	for _, wire := range []string{"\r\n", "+OK\n", ":x\r\n", "%1\r\n", "$-2\r\n", "$1\r\nabc", "$999999999\r\n", strings.Repeat("*1\r\n", 40)} {
		if _, err := readReply(bufio.NewReader(strings.NewReader(wire)), 0); !errors.Is(err, ErrProtocol) {
			t.Errorf("%q: %v", wire, err)
		}
	}
}

// scripted returns a dialer for servers that answer each write with their next line of script, and
// hang up when it is used up.
func scripted(script map[string][]string) Dial {
	return func(_ context.Context, address string) (net.Conn, error) {
		answers, ok := script[address]
		if !ok {
			return nil, errors.New("connection refused")
		}
		near, far := net.Pipe()
		go func() {
			defer far.Close()
			request := make([]byte, 1024)
			for _, answer := range answers {
				far.Read(request)
				io.WriteString(far, answer)
			}
		}()
		return near, nil
	}
}

func TestPipelineRepeatsOnlyWhatWasNotApplied(t *testing.T) {
	const moved = "-MOVED 1 b:1\r\n"
	for name, c := range map[string]struct {
		a, b []string
		want string
		err  error
	}{
		"all moved":    {[]string{moved + moved}, []string{":1\r\n:2\r\n"}, "[1 2]", nil},
		"some moved":   {[]string{":1\r\n" + moved}, []string{":2\r\n:3\r\n"}, "[1 MOVED 1 b:1]", nil},
		"broken":       {[]string{moved}, []string{":1\r\n:2\r\n"}, "[MOVED 1 b:1]", io.EOF},
		"silent":       {[]string{":1\r\n", ""}, nil, "[1]", context.DeadlineExceeded},
		"moved to off": {[]string{"-MOVED 1 c:1\r\n-MOVED 1 c:1\r\n"}, nil, "[]", ErrNotSent},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			client := New(scripted(map[string][]string{"a:1": c.a, "b:1": c.b}), "a:1")
			defer client.Close()
			replies, err := client.Pipeline(ctx, []string{"INCR", "k"}, []string{"INCR", "k"})
			if fmt.Sprint(replies) != c.want || !errors.Is(err, c.err) || errors.Is(err, ErrNotSent) != (c.err == ErrNotSent) {
				t.Errorf("%s: got %v, %v; want %s, %v", name, replies, err, c.want, c.err)
			}
		})
	}
}
