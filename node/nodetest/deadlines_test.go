package nodetest

import (
	"errors"
	"os"
	"testing"
	"testing/synctest"
	"time"

	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
)

func TestAReplacedReadDeadlineHasNoEffect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := newNetwork(0)
		defer network.close()
		listener := network.listen(0, "server")
		go func() {
			if _, err := network.dialer(Outside)(t.Context(), "server"); err != nil {
				t.Error(err)
			}
		}()
		conn, err := listener.Accept()
		if err != nil {
			t.Fatal(err)
		}
		for range 1000 {
			deadline := time.Now().Add(time.Second)
			if err := errors.Join(conn.SetReadDeadline(time.Now()), conn.SetReadDeadline(deadline)); err != nil {
				t.Fatal(err)
			}
			if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) || !time.Now().Equal(deadline) {
				t.Fatalf("the read ended %v before its deadline: %v", time.Until(deadline), err)
			}
		}
	})
}
