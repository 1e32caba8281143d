package connlimit

import (
	"io"
	"net"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc/test/bufconn"

	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
)

func TestListenersShareABudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		budget, accepted := New(2), make(chan net.Conn, 8)
		listen := func(refusal string) (l *Listener, dial func() net.Conn) {
			raw := bufconn.Listen(64)
			l = budget.Listen(raw, refusal)
			t.Cleanup(func() { l.Close() })
			go func() {
				for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
					accepted <- conn
				}
			}()
			return l, func() net.Conn {
				conn, err := raw.Dial()
				if err != nil {
					t.Fatal(err)
				}
				synctest.Wait()
				return conn
			}
		}
		wantRefused := func(conn net.Conn, refusal string) {
			t.Helper()
			if text, _ := io.ReadAll(conn); string(text) != refusal {
				t.Errorf("the client received %q, want %q", text, refusal)
			}
		}
		first, dialFirst := listen("full")
		second, dialSecond := listen("")
		dialFirst()
		dialSecond()
		wantRefused(dialFirst(), "full")
		wantRefused(dialSecond(), "")

		closed := <-accepted
		closed.Close()
		closed.Close() // it makes room only once
		dialSecond()
		wantRefused(dialFirst(), "full")
		for l, want := range map[*Listener][2]int64{first: {0, 2}, second: {2, 1}} {
			if open, refused := l.Counts(); [2]int64{open, refused} != want {
				t.Errorf("%d connections are open and %d were refused, want %v", open, refused, want)
			}
		}
	})
}
