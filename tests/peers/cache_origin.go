package main

import (
	"bufio"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"os"
	"os/exec"
	"sync"
	"time"

	"github.com/ringfort/ringfort/tests/harness"
)

const (
	originProcesses = 10
	originCallers   = 100 // in each process
	originTime      = 300 * time.Millisecond
)

// originTables compares package readthrough with rueidisaside.
func (b *cacheBench) originTables(ctx context.Context) error {
	if b.TLS {
		note("The part origin is left out: it does not support -tls.")
		return nil
	}
	var fleet []*contender
	for i, c := range b.fleet[1:] {
		fleet = append(fleet, c.renamed([]string{"readthrough", "rueidisaside"}[i]))
	}
	fmt.Printf("\n%d callers in each of %d connected processes miss one key whose origin takes %v.\n\n", originCallers, originProcesses, originTime)
	printHeader("loading process", "system", "origin calls", "from its answer to the last caller", "from the miss to the last caller")
	for _, fate := range []string{"survives", "killed"} {
		rows, err := b.compare(ctx, fleet, ownKeys("loader "+fate), job{
			shape: shape{originProcesses * originCallers, originProcesses},
			measure: func(ctx context.Context, c *contender, _ job) (result, error) {
				return measureStampede(ctx, c, fate == "killed")
			},
		})
		if err != nil {
			return err
		}
		for _, r := range rows {
			r.printAs([]string{fate, r.System}, fmt.Sprint(r.median(named("origin_calls"))), millis(r, named("release_us")), millis(r, named("total_us")))
		}
	}
	return nil
}

func originTarget(c *contender) (system, address string) {
	if r, ok := c.system.(*redisCluster); ok {
		return "redis", r.addresses[0]
	}
	return "ringfort", c.system.(*ringfort).nodes[0].Address
}

// originReader is a process that runs runOriginReader.
type originReader struct {
	cmd    *exec.Cmd
	keys   io.Writer
	events *bufio.Reader
}

func startOriginReader(ctx context.Context, c *contender) (*originReader, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	system, address := originTarget(c)
	cmd := exec.CommandContext(ctx, self, originCommand, system, address)
	cmd.Stderr = os.Stderr
	harness.EndWithParent(cmd)
	in, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	return &originReader{cmd, in, bufio.NewReader(out)}, cmd.Start()
}

func (r *originReader) next() (event string, at time.Time, err error) {
	var nanos int64
	if _, err := fmt.Fscanln(r.events, &event, &nanos); err != nil {
		return "", at, fmt.Errorf("a reading process has failed: %w", err)
	}
	return event, time.Unix(0, nanos), nil
}

// stampede collects the events of all processes.
type stampede struct {
	mu     sync.Mutex
	counts map[string]int
	latest map[string]time.Time
}

func (s *stampede) add(event string, at time.Time) (count int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if at.After(s.latest[event]) {
		s.latest[event] = at
	}
	s.counts[event]++
	return s.counts[event]
}

func measureStampede(ctx context.Context, c *contender, killLoader bool) (result, error) {
	var processes servers
	defer processes.stop()
	var readers []*originReader
	for range originProcesses {
		r, err := startOriginReader(ctx, c)
		if err != nil {
			return result{}, err
		}
		readers, processes = append(readers, r), append(processes, r.cmd)
		if _, _, err := r.next(); err != nil { // eventReady
			return result{}, err
		}
	}
	s := stampede{counts: make(map[string]int), latest: make(map[string]time.Time)}
	key, began := rand.Text(), time.Now()
	err := each(ctx, len(readers), func(_ context.Context, i int) error {
		if _, err := fmt.Fprintln(readers[i].keys, key); err != nil {
			return err
		}
		for {
			event, at, err := readers[i].next()
			count := s.add(event, at)
			switch {
			case err != nil, event == eventDone:
				return err
			case killLoader && event == eventLoading && count == 1:
				return readers[i].cmd.Process.Kill()
			}
		}
	})
	return result{Figures: map[string]float64{
		"origin_calls": float64(s.counts[eventLoading]),
		"release_us":   micros(s.latest[eventDone].Sub(s.latest[eventLoaded])),
		"total_us":     micros(s.latest[eventDone].Sub(began)),
	}}, err
}
