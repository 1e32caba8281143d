package host

import (
	"context"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/clock"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/tests/fault"
)

// connect returns a host and both ends of one of its connections.
func connect(t *testing.T) (h *Host, client, node net.Conn) {
	node, far := net.Pipe()
	h = New(clock.NewVirtual(), func(context.Context, string) (net.Conn, error) { return far, nil })
	t.Cleanup(h.Close)
	client, err := h.Dial(t.Context(), "n1")
	if err != nil {
		t.Fatal(err)
	}
	return h, client, node
}

// transit sends a byte and delivers how long it took to arrive.
func transit(t *testing.T, from, to net.Conn) <-chan time.Duration {
	took, start := make(chan time.Duration, 1), time.Now()
	if _, err := from.Write([]byte{1}); err != nil {
		t.Fatal(err)
	}
	go func() {
		if _, err := to.Read(make([]byte, 1)); err != nil {
			t.Error(err)
		}
		took <- time.Since(start)
	}()
	return took
}

func TestEachFaultDelaysWhatItShould(t *testing.T) {
	const length = 2 * time.Second
	for _, c := range []struct {
		step             fault.Step
		in, out, callers time.Duration
	}{
		{step: fault.Step{Kind: fault.ClientDeaf}, in: length},
		{step: fault.Step{Kind: fault.ClientMute}, out: length},
		{step: fault.Step{Kind: fault.ClientLag, Amount: 300}, in: 300 * time.Millisecond},
		{step: fault.Step{Kind: fault.ClientPause}, in: length + headStart, out: length, callers: length},
	} {
		t.Run(string(c.step.Kind), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h, client, node := connect(t)
				end, start, struck := h.Inject(c.step), time.Now(), make(chan bool)
				time.AfterFunc(length, func() { struck <- end() })
				in, out := transit(t, node, client), transit(t, client, node)
				<-h.Running()
				if callers, in, out := time.Since(start), <-in, <-out; callers != c.callers || in != c.in || out != c.out {
					t.Errorf("callers waited %v, receiving took %v and sending %v; want %v, %v and %v", callers, in, out, c.callers, c.in, c.out)
				}
				if !<-struck {
					t.Error("the fault does not count as struck")
				}
				if took := <-transit(t, node, client); took != 0 {
					t.Errorf("receiving takes %v after the fault", took)
				}
			})
		})
	}
}

func TestAPartitionHidesTheEndOfAConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, client, node := connect(t)
		end, start := h.Inject(fault.Step{Kind: fault.ClientDeaf}), time.Now()
		time.AfterFunc(time.Second, func() { end() })
		if err := node.Close(); err != nil {
			t.Fatal(err)
		}
		if _, err := client.Read(make([]byte, 1)); err != io.EOF || time.Since(start) != time.Second {
			t.Errorf("the client saw %v after %v", err, time.Since(start))
		}
	})
}

func TestAPartitionWithoutTrafficHasNotStruck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, _, _ := connect(t)
		if end := h.Inject(fault.Step{Kind: fault.ClientMute}); end() {
			t.Error("it counts as struck")
		}
	})
}

func TestTheClockKeepsWhatItHasLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, _, _ := connect(t)
		end := h.Inject(fault.Step{Kind: fault.ClientClockRate, Amount: -fault.MaxRatePPM})
		time.Sleep(time.Second)
		end()
		time.Sleep(time.Second)
		if got, want := h.Clock().Boot(), 1910*time.Millisecond; got != want {
			t.Errorf("the clock reads %v, want %v", got, want)
		}
	})
}
