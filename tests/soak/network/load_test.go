//go:build linux

package network

import (
	"context"
	"crypto/rand"
	"fmt"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/credentials"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/tests/harness"
	"github.com/ringfort/ringfort/tests/history"
	"github.com/ringfort/ringfort/tests/workload"
)

const callTimeout = 2 * time.Second

// columns are the kinds of client. All but the first go through HAProxy.
var columns = []workload.Port{workload.GRPC, workload.HTTP, workload.Redis}

// load is the light work of all columns. They share their registers and counters.
type load struct {
	c     *cluster
	began time.Time
	parts []*part
	stop  func()
}

// part is one workload with its history.
type part struct {
	workload.Workload
	history.Recorder
	name  string
	world *workload.World
}

func startLoad(c *cluster, s status, valueSize int) *load {
	kv, err := client.Open(c.t.Context(), "kv://"+c.endpoints(), client.WithTransportCredentials(credentials.NewTLS(c.root.Client(""))))
	harness.Check(c.t, err)
	c.t.Cleanup(func() { harness.Check(c.t, kv.Close()) })
	l := &load{c: c, began: time.Now()}
	l.addWorkloads()

	var running sync.WaitGroup
	stop := make(chan struct{})
	for i, p := range l.parts {
		p.world = &workload.World{
			Clients: []*client.Client{kv}, Cached: kv, Now: l.now, Record: p.record, ShardOf: s.shardOf,
			Seed: uint64(i), Timeout: callTimeout, Think: workload.Span{Least: 100 * time.Millisecond, Most: 400 * time.Millisecond},
		}
		if p.name == "registers" {
			p.world.Padding = randomText(valueSize)
		}
		running.Go(func() { p.Work(p.world, stop) })
	}
	l.stop = sync.OnceFunc(func() {
		close(stop)
		running.Wait()
	})
	c.t.Cleanup(l.stop)
	return l
}

func (l *load) addWorkloads() {
	ports := map[workload.Port]string{workload.HTTP: httpPort, workload.Redis: redisPort}
	balancer := workload.Network{Balanced: true, Dial: l.c.dial, Addresses: func(port workload.Port) []string {
		return []string{l.c.lan.address(balancerHost) + ":" + ports[port]}
	}}
	for _, name := range workload.PortNames() {
		work, err := workload.NewThrough(name, columns, balancer, 3)
		harness.Check(l.c.t, err)
		l.parts = append(l.parts, &part{Workload: work, name: name})
	}
	for _, name := range []string{workload.CrossBank, "scans"} {
		work, err := workload.New(name, 2)
		harness.Check(l.c.t, err)
		l.parts = append(l.parts, &part{Workload: work, name: name})
	}
}

func randomText(size int) string {
	var text strings.Builder
	for text.Len() < size {
		text.WriteString(rand.Text())
	}
	return text.String()[:size]
}

func (l *load) now() time.Duration { return time.Since(l.began) }

// record leaves out the padding, which would make a violation unreadable.
func (p *part) record(op history.Op) {
	op.Value = strings.TrimSuffix(op.Value, p.world.Padding)
	op.OfValue = strings.TrimSuffix(op.OfValue, p.world.Padding)
	p.Add(op)
}

// check makes the final reads of a stopped load, and runs the checkers.
func (l *load) check() {
	t := l.c.t
	ctx, cancel := context.WithTimeout(t.Context(), stepTimeout)
	defer cancel()
	for _, p := range l.parts {
		harness.Check(t, p.Settle(ctx, p.world))
	}
	final, err := workload.Final(ctx, l.parts[0].world)
	harness.Check(t, err)
	for _, p := range l.parts {
		var text strings.Builder
		for _, op := range p.Ops() {
			fmt.Fprintln(&text, &op)
		}
		l.c.save("history-"+p.name+".txt", text.String())
		for _, checker := range workload.Checkers(p.name, workload.Run{Honest: true, Settled: true, Final: final, Ports: columns}) {
			verdict := checker.Check(p.Ops())
			if err := verdict.Err(); err != nil {
				t.Errorf("history: %s: %v", p.name, err)
			}
			if verdict.Checked == 0 {
				t.Errorf("history: %s: the checker %s had nothing to check", p.name, checker.Name)
			}
		}
	}
}
