//go:build unix

package apps

import (
	"bufio"
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/ringfort/ringfort/tests/harness"
	"github.com/ringfort/ringfort/tests/redis/internal/ledger"
)

var (
	jobs   = flag.Int("apps.jobs", 10000, "the number of jobs in each run of TestFaults")
	rounds = flag.Int("apps.rounds", 3, "how often TestFaults injects each kind of fault, and TestBullMQRates measures")

	ranLine = regexp.MustCompile(`ran job#\d+\n`)
)

// idle is how long the queue must be empty and no job must run before missing jobs are counted.
const idle = 3 * time.Second

func TestFaults(t *testing.T) {
	setups := []struct {
		name  string
		store store
		want  string
		ok    func(ledger.Account) bool
	}{
		// No pop loses its connection here, so no fetch mode excuses a missing job.
		{"Ringfort-survivor", ringfort(1), "every job to run", func(a ledger.Account) bool { return a.Ran == *jobs }},
		{"Ringfort-all-nodes", ringfort(3), "no loss by the store", func(a ledger.Account) bool { return a.Lost == 0 }},
		{"Redis-in-sync", replicatedRedis(0), "any result", func(ledger.Account) bool { return true }},
		// This is the control, which shows that the test notices lost writes.
		{"Redis-lagging", replicatedRedis(100 * time.Millisecond), "a loss by the store", func(a ledger.Account) bool { return a.Lost > 0 }},
	}
	apps := []application{bullMQ, celery, sidekiq}
	rows := make([]string, len(apps)*len(setups))
	t.Cleanup(func() {
		fmt.Printf("\n| Application | Setup | Jobs | Ran | Repeated | Dropped | In doubt | Lost by the store |\n"+
			"|---|---|---|---|---|---|---|---|\n%s\n", strings.Join(rows, ""))
	})
	for i := range rows {
		app, setup := apps[i/len(setups)], setups[i%len(setups)]
		t.Run(app.name+"/"+setup.name, func(t *testing.T) {
			t.Parallel() // A run mostly waits for jobs and outages to end.
			a := runThroughFaults(t, app, setup.store)
			t.Logf("%+v", a)
			rows[i] = fmt.Sprintf("| %s | %s | %d | %d | %d | %d | %d | %d |\n", app.name, setup.name, *jobs, a.Ran, a.Repeated, a.Dropped, a.InDoubt, a.Lost)
			if !setup.ok(a) {
				t.Errorf("expected %s", setup.want)
			}
		})
	}
}

func runThroughFaults(t *testing.T, app application, start store) ledger.Account {
	l := new(ledger.Ledger)
	balancer := ledger.StartBalancer(t, l)
	faults := start(t, balancer, app.queue)
	var workers workers
	for range 2 {
		workers = append(workers, app.prepare(t.Context(), t, "work", balancer.Address).start())
	}
	p := startProducer(t, app, balancer.Address, l)
	harness.Check(t, p.enqueue(1))
	workers.awaitMoreThan(t, 0)

	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	for i, f := range faults {
		// Each fault gets an equal share of the jobs. The backlog is small enough that no job's lock
		// expires while it builds up.
		end := *jobs * (i + 1) / len(faults)
		half := (end - p.enqueued) / 2
		backlog := min(half, 150)
		harness.Check(t, p.enqueue(half-backlog))

		// Only a job that has not run can be lost, so the workers must be behind when the fault begins.
		workers.signal(t, syscall.SIGSTOP)
		harness.Check(t, p.enqueue(backlog))
		if f.aim != nil {
			f.aim()
		}
		ran := len(workers.runs())
		workers.signal(t, syscall.SIGCONT)
		harness.Check(t, p.enqueue(backlog/10))
		workers.awaitMoreThan(t, ran)

		t.Logf("%s: %s with about %d jobs unfinished", time.Now().Format(time.StampMilli), f.name, p.enqueued-len(workers.runs()))
		var err error
		wg.Go(func() { err = p.enqueue(end - p.enqueued) })
		f.inject()
		wg.Wait()
		harness.Check(t, err)
	}
	workers.drain(t, p)
	t.Logf("the producer retried %d errors; the last was %s", p.failures, cmp.Or(p.lastFailure, "none"))
	for _, line := range workers.runs() {
		l.Ran(line)
	}
	return l.Settle(t.Logf)
}

type workers []*process

func (ws workers) signal(t *testing.T, s syscall.Signal) {
	for _, w := range ws {
		harness.Check(t, w.signal(s))
	}
}

// runs returns a line for each execution of a job so far.
func (ws workers) runs() (lines [][]byte) {
	for _, w := range ws {
		lines = append(lines, ranLine.FindAll(w.output(), -1)...)
	}
	return lines
}

func (ws workers) awaitMoreThan(t *testing.T, runs int) {
	harness.Eventually(t, "the workers run jobs", timeout, func() bool { return len(ws.runs()) > runs })
}

// drain waits until the store has no jobs and the workers are idle.
func (ws workers) drain(t *testing.T, p *producer) {
	for progress := time.Now(); ; {
		unfinished, err := p.request("unfinished")
		harness.Check(t, err)
		before := len(ws.runs())
		harness.Pause(t.Context(), idle)
		switch {
		case len(ws.runs()) > before:
			progress = time.Now()
		case unfinished == "0":
			return
		case time.Since(progress) > timeout:
			t.Fatalf("the workers have stopped with %s jobs unfinished", unfinished)
		}
	}
}

// producer operates an application in the role produce.
type producer struct {
	*process
	requests           io.Writer
	responses          *bufio.Scanner
	ledger             *ledger.Ledger
	enqueued, failures int
	lastFailure        string
}

func startProducer(t *testing.T, app application, address string, l *ledger.Ledger) *producer {
	p := app.prepare(t.Context(), t, "produce", address)
	p.Stdout = nil
	requests, errIn := p.StdinPipe()
	responses, errOut := p.StdoutPipe()
	harness.Check(t, errors.Join(errIn, errOut))
	return &producer{process: p.start(), requests: requests, responses: bufio.NewScanner(responses), ledger: l}
}

// enqueue enqueues n jobs, each after the previous one was acknowledged.
func (p *producer) enqueue(n int) error {
	for total := p.enqueued + n; p.enqueued < total; p.enqueued++ {
		if _, err := p.request(p.ledger.Submit(time.Now())); err != nil {
			return err
		}
	}
	return nil
}

// request retries a request until it succeeds.
func (p *producer) request(line string) (result string, err error) {
	defer time.AfterFunc(timeout, func() { _ = p.Process.Kill() }).Stop()
	for {
		if _, err := fmt.Fprintln(p.requests, line); err != nil || !p.responses.Scan() {
			return "", fmt.Errorf("the producer crashed or timed out on %q; its last failure was %q", line, p.lastFailure)
		}
		if result, ok := strings.CutPrefix(p.responses.Text(), "ok "); ok {
			return result, nil
		}
		p.failures, p.lastFailure = p.failures+1, p.responses.Text()
		harness.Pause(p.t.Context(), 100*time.Millisecond)
	}
}
