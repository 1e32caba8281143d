package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"time"

	"github.com/ringfort/ringfort/tests/delaynet"
)

// delayedVariable is set for the copy of this program that runs in the delayed network.
const delayedVariable = "PEERS_DELAYED"

// rerunDelayed runs this program again with the same arguments, in a network with -delay.
func (o *options) rerunDelayed(ctx context.Context) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, self, os.Args[1:]...)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), delayedVariable+"=1"), os.Stdout, os.Stderr
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) } // it has to stop its servers
	return delaynet.Run(cmd, o.Delay, delaynet.AllPorts)
}

// measureRoundTrip finds the median time that a byte takes to a TCP peer and back.
func (o *options) measureRoundTrip() error {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	defer listener.Close()
	near, err := net.DialTimeout("tcp", listener.Addr().String(), callTimeout)
	if err != nil {
		return err
	}
	defer near.Close()
	far, err := listener.Accept()
	if err != nil {
		return err
	}
	defer far.Close()
	samples := make([]float64, 21)
	for i := range samples {
		began := time.Now()
		if err := errors.Join(passByte(near, far), passByte(far, near)); err != nil {
			return err
		}
		samples[i] = float64(time.Since(began))
	}
	o.RoundTrip = time.Duration(median(samples))
	return require(o.RoundTrip >= o.Delay, fmt.Sprintf("a round trip takes only %v, so -delay has no effect", o.RoundTrip))
}

func passByte(from io.Writer, to io.Reader) error {
	b := make([]byte, 1)
	_, err := from.Write(b)
	if err == nil {
		_, err = to.Read(b)
	}
	return err
}

// latency formats a median in milliseconds or, with -delay, in round trips.
func (o *options) latency(r row, of figure) string {
	if o.RoundTrip > 0 {
		return fmt.Sprintf("%.2f RTT", r.median(of)/micros(o.RoundTrip))
	}
	return fmt.Sprintf("%.3f ms", r.median(of)/1e3)
}
