package catchup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/tests/harness"
)

// consumersVariable makes the test binary run consumers. In the process of the writers, they would
// starve them in the Go scheduler, where no node can see it.
const consumersVariable = "RINGFORT_CATCHUP_CONSUMERS"

func TestMain(m *testing.M) {
	spec := os.Getenv(consumersVariable)
	if spec == "" {
		os.Exit(harness.Main(m))
	}
	if err := runConsumers(spec); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// startConsumers starts a process with so many clients. Stopping it returns their events.
func (b *bench) startConsumers(count int) (stop func() int64) {
	endpoints, err := b.Endpoints()
	harness.Check(b.T, err)
	var output strings.Builder
	cmd := exec.CommandContext(b.T.Context(), os.Args[0])
	cmd.Env = append(os.Environ(), fmt.Sprintf("%s=%d %s %s", consumersVariable, count, strings.Join(endpoints, ","), b.start))
	cmd.Stdout, cmd.Stderr = &output, os.Stderr
	input, err := cmd.StdinPipe()
	harness.Check(b.T, err)
	harness.Check(b.T, cmd.Start())
	return func() (events int64) {
		harness.Check(b.T, errors.Join(input.Close(), cmd.Wait()))
		_, err := fmt.Sscan(output.String(), &events)
		harness.Check(b.T, err)
		return events
	}
}

// runConsumers reads until standard input ends, and prints the number of events.
func runConsumers(spec string) error {
	var count int
	var endpoints, token string
	if _, err := fmt.Sscan(spec, &count, &endpoints, &token); err != nil {
		return err
	}
	start, err := client.ParseToken(token)
	if err != nil {
		return err
	}
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	var total atomic.Int64
	var running sync.WaitGroup
	errs := make([]error, count)
	for i := range count {
		kv, err := client.Open(ctx, endpoints)
		if err != nil {
			return err
		}
		running.Go(func() {
			events, err := read(ctx, kv, "small/", start, math.MaxInt64)
			total.Add(events)
			errs[i] = errors.Join(err, kv.Close())
		})
	}
	_, err = io.Copy(io.Discard, os.Stdin)
	stop()
	running.Wait()
	fmt.Println(total.Load())
	return errors.Join(append(errs, err)...)
}

// read watches a prefix until it has had enough events or ctx ends.
func read(ctx context.Context, kv *client.Client, prefix string, start client.Token, enough int64) (events int64, _ error) {
	for ch, err := range kv.Watch(ctx, client.Prefix(prefix), client.From(start)) {
		if err != nil && ctx.Err() == nil {
			return events, err
		}
		events += int64(len(ch.Events))
		if events >= enough {
			break
		}
	}
	return events, nil
}
