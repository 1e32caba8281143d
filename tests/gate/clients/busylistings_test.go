package clients

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/credentials"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/node/nodetest"
)

// This file has listings of ranges that are written all the time, so that most of them need a hold.

// listingOptions has six shards and round trips of 1 ms.
var listingOptions = nodetest.Options{Shards: 6, Latency: 500 * time.Microsecond}

func withSyncsOfOneMillisecond(c *nodetest.Cluster) *nodetest.Cluster {
	for _, s := range c.Servers {
		s.SlowLog(time.Millisecond)
	}
	return c
}

// busyPrefix has keys in all shards.
type busyPrefix struct {
	app     application
	name    string
	written atomic.Int64
}

// startWriters starts two writers, which never pause.
func (p *busyPrefix) startWriters() (stop func()) {
	write := func(writer int) func() {
		return repeat(func(i int) {
			if _, err := p.app.Put(p.app.t.Context(), fmt.Sprint(p.name, writer, "/", i%10), nil); err != nil {
				p.app.t.Error(err)
			}
			p.written.Add(1)
		})
	}
	first, second := write(0), write(1)
	return func() { first(); second() }
}

// writesDuring returns the puts per second while a function runs.
func (p *busyPrefix) writesDuring(run func()) float64 {
	before, began := p.written.Load(), time.Now()
	run()
	return float64(p.written.Load()-before) / time.Since(began).Seconds()
}

// listings records how long listings take.
type listings struct {
	running sync.WaitGroup
	mu      sync.Mutex
	took    []time.Duration
}

func (l *listings) list(app application, prefix string) {
	began := time.Now()
	for _, err := range app.Scan(app.t.Context(), client.Prefix(prefix)) {
		if err != nil {
			app.t.Error(err)
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.took = append(l.took, time.Since(began))
}

// every starts listings at a fixed rate, however long they take.
func (l *listings) every(period, total time.Duration, app application, prefix string) {
	for range total / period {
		l.running.Go(func() { l.list(app, prefix) })
		time.Sleep(period)
	}
}

// percentile waits for the listings.
func (l *listings) percentile(p int) time.Duration {
	l.running.Wait()
	slices.Sort(l.took)
	return l.took[(len(l.took)-1)*p/100]
}

// listTenants gives each client a prefix with two writers and ten listings per second, and returns the
// 90th percentile of those.
func listTenants(apps []application, total time.Duration) time.Duration {
	const period = 100 * time.Millisecond
	var l listings
	var tenants sync.WaitGroup
	for i, app := range apps {
		tenants.Go(func() {
			p := &busyPrefix{app: app, name: fmt.Sprintf("t%d/", i)}
			defer p.startWriters()()
			time.Sleep(period * time.Duration(1+i) / time.Duration(len(apps)))
			l.every(period, total, app, p.name)
		})
	}
	tenants.Wait()
	return l.percentile(90)
}

func wantIndependentTenants(t *testing.T, apps []application) {
	alone := listTenants(apps[:1], 4*time.Second)
	together := listTenants(apps, 300*time.Millisecond)
	t.Logf("the 90th percentile is %v for one tenant, and %v for %d", alone, together, len(apps))
	if together > 3*alone {
		t.Error("the tenants have waited for each other")
	}
}

func TestRG5_ListingsOfTenantsDoNotWaitForEachOther(t *testing.T) {
	const tenants = 24
	t.Run("one client", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			app := openApplication(t, withSyncsOfOneMillisecond(nodetest.Start(t, listingOptions)))
			wantIndependentTenants(t, slices.Repeat([]application{app}, tenants))
		})
	})
	t.Run("users with a prefix each", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			var roles []*adminv1.AccessRole
			for i := range tenants {
				own := &adminv1.AccessRule{Prefix: fmt.Appendf(nil, "t%d/", i), Read: true, Write: true}
				roles = append(roles, &adminv1.AccessRole{Name: fmt.Sprint("t", i), Rules: []*adminv1.AccessRule{own}})
			}
			c := withSyncsOfOneMillisecond(nodetest.StartSecure(t, listingOptions, roles...))
			var apps []application
			for _, role := range roles {
				settings := c.TLS(role.Name, 0)
				settings.ServerName = "" // it connects to all nodes
				apps = append(apps, openApplication(t, c, client.WithTransportCredentials(credentials.NewTLS(settings))))
			}
			wantIndependentTenants(t, apps)
		})
	})
}

func TestRG4_WritersKeepTheirRateBesideListings(t *testing.T) {
	const total = time.Second
	for name, read := range map[string]func(*listings, application){
		"50 per second": func(l *listings, app application) { l.every(time.Second/50, total, app, "d/") },
		"64 callers": func(l *listings, app application) {
			end := time.Now().Add(total / 3)
			for range 64 {
				l.running.Go(func() {
					for time.Now().Before(end) {
						l.list(app, "d/")
					}
				})
			}
			l.running.Wait()
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := withSyncsOfOneMillisecond(nodetest.Start(t, listingOptions))
				p, reader := &busyPrefix{app: openApplication(t, c), name: "d/"}, openApplication(t, c)
				defer p.startWriters()()
				var l listings
				time.Sleep(total / 10)
				alone := p.writesDuring(func() { time.Sleep(total / 4) })
				beside := p.writesDuring(func() { read(&l, reader) })
				slowest := l.percentile(100)
				t.Logf("%.0f puts per second alone, and %.0f beside %d listings; their median is %v, and the slowest took %v",
					alone, beside, len(l.took), l.percentile(50), slowest)
				if beside < 0.8*alone || slowest > 200*time.Millisecond {
					t.Error("one side has not had its share")
				}
			})
		})
	}
}

func TestRG5_ListingsOfABusyRangeFinishBesideAFailedNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := withSyncsOfOneMillisecond(nodetest.Start(t, listingOptions))
		p := &busyPrefix{app: openApplication(t, c), name: "d/"}
		measure := func(what string) {
			time.Sleep(5 * time.Second) // for the elections
			var first, later listings
			stop := p.startWriters()
			first.every(time.Second/20, time.Second/2, p.app, p.name) // a node that stalls must first be noticed
			slowest := first.percentile(100)
			stop()
			time.Sleep(3 * time.Second) // the writers' rest after that
			stop = p.startWriters()
			later.every(time.Second/20, time.Second/2, p.app, p.name)
			usual := later.percentile(90)
			stop()
			t.Logf("%s: the first listings took up to %v, and later ones %v", what, slowest, usual)
			if slowest > 2*time.Second || usual > 100*time.Millisecond {
				t.Errorf("%s: the listings have waited for it", what)
			}
		}
		for i, s := range c.Servers { // one of them keeps the turns
			resume := s.Pause()
			measure(fmt.Sprintf("node %d is paused", i))
			resume()
			time.Sleep(5 * time.Second)
		}
		if err := c.Servers[0].Stop(); err != nil {
			t.Fatal(err)
		}
		measure("node 0 is stopped")
	})
}
