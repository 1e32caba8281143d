//go:build linux

package network

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringfort/ringfort/tests/harness"
)

const (
	calmTime       = 6 * time.Second  // of load before the fault
	gracePeriod    = 30 * time.Second // in which the cluster must route around the fault and show it
	faultTime      = 45 * time.Second
	statusInterval = 5 * time.Second
)

func TestFaults(t *testing.T) {
	if !*withFaults {
		t.Skip("NOT RUN: real network faults take minutes and need root; run make fault-network")
	}
	rows := make([]string, len(faults))
	t.Cleanup(func() {
		printTable(rows, "Fault", "Client", "Longest stall", "Failed calls", "Last failure")
		if strings.Join(rows, "") == "" {
			t.Error("no fault was measured; faults_test.go has the names that ONLY can match")
		}
	})
	for i, f := range faults {
		t.Run(f.name, func(t *testing.T) {
			t.Parallel()
			r := newTrial(t, f)
			defer func() { rows[i] = r.report() }()
			r.run()
		})
	}
}

// trial is the run of one fault on its own cluster.
type trial struct {
	*cluster
	fault      fault
	victim     *node
	controller *node // the leader of the system shard before the fault
	proxy      process
	load       *load

	began, ended time.Duration     // the fault, on the clock of the load
	scrapes      []harness.Metrics // before and during the fault
	statuses     []timedStatus     // during the fault
}

type timedStatus struct {
	status
	at time.Duration
}

func newTrial(t *testing.T, f fault) *trial {
	r := &trial{cluster: newCluster(t, os.Getenv(programsVariable), f.wiring), fault: f}
	if f.setUp != nil {
		f.setUp(r.cluster)
	}
	s := r.await("a follower in the system shard leads a data shard", r.chooseVictim)
	if f.prepare != nil {
		f.prepare(r)
	}
	r.proxy = r.startHAProxy()
	r.load = startLoad(r.cluster, s, f.valueSize)
	return r
}

func (r *trial) chooseVictim(s status) bool {
	controller := slices.IndexFunc(r.nodes, func(n *node) bool { return s.leads(n, true) })
	victim := slices.IndexFunc(r.nodes, func(n *node) bool { return s.leads(n, false) && !s.leads(n, true) })
	if controller < 0 || victim < 0 {
		return false
	}
	r.controller = r.nodes[controller]
	r.victim = r.nodes[victim]
	return true
}

func (r *trial) peers() []*node {
	return slices.DeleteFunc(slices.Clone(r.nodes), func(n *node) bool { return n == r.victim })
}

func (r *trial) heal() {
	for _, n := range r.nodes {
		n.heal()
	}
}

func (r *trial) run() {
	calm := []harness.Metrics{r.scrape()}
	for range calmTime / scrapeInterval {
		harness.Pause(r.t.Context(), scrapeInterval)
		calm = append(calm, r.scrape())
	}

	r.began = r.load.now()
	r.t.Logf("the fault strikes %s at %s, and %s leads the system shard", r.victim.name, time.Now().Format("15:04:05.000"), r.controller.name)
	r.fault.inject(r)
	r.scrapes = slices.Concat(calm, r.observe())
	if !slices.ContainsFunc(r.nodes, (*node).affected) {
		r.t.Error("the fault has affected no packet")
	}
	r.ended = r.load.now()
	r.heal()

	r.checkStatuses()
	if r.fault.overcome && !grew("ringfort_peer_link_failures_total", calm[len(calm)-1], r.scrapes[len(r.scrapes)-1]) {
		r.t.Error("metrics: no node has counted a failure of a link")
	}
	r.checkAlerts(calm)
	r.awaitHealth("after the fault")
	r.t.Logf("the cluster was healthy within %s after the fault", seconds(r.load.now()-r.ended))
	r.load.stop()
	r.load.check()
}

// observe lets the fault last, collects the statuses and returns the scrapes. Slow responses do not
// delay the schedule.
func (r *trial) observe() []harness.Metrics {
	scrapes := make([]harness.Metrics, faultTime/scrapeInterval)
	r.statuses = make([]timedStatus, faultTime/statusInterval)
	var requests sync.WaitGroup
	defer requests.Wait()
	for at := time.Second; at <= faultTime; at += time.Second {
		harness.Pause(r.t.Context(), r.began+at-r.load.now())
		if r.fault.eachSecond != nil {
			r.fault.eachSecond(r, at)
		}
		if at%scrapeInterval == 0 {
			requests.Go(func() { scrapes[at/scrapeInterval-1] = r.scrape() })
		}
		if at%statusInterval == 0 {
			requests.Go(func() { r.statuses[at/statusInterval-1] = timedStatus{r.status(), at} })
		}
	}
	return scrapes
}

func (r *trial) checkStatuses() {
	codes := r.fault.signs.codes
	var silent []time.Duration
	for _, s := range r.statuses {
		if len(codes) > 0 && s.at > gracePeriod && len(s.naming(r.victim.name, codes)) == 0 {
			silent = append(silent, s.at)
		}
	}
	if len(silent) > 0 {
		r.t.Errorf("status: at %v, it does not name %s under any of %v", silent, r.victim.name, codes)
	}
	last := r.statuses[len(r.statuses)-1]
	r.t.Logf("the last status names %s under %v", r.victim.name, last.naming(r.victim.name, codes))
	if r.fault.overcome && !last.Healthy {
		r.t.Errorf("status: the cluster is still not healthy at %v", last.at)
	}
	if r.fault.check != nil {
		r.fault.check(r, last.status)
	}
}

func (r *trial) checkAlerts(calm []harness.Metrics) {
	if firing := r.alerts("before", calm, calmTime); len(firing) > 0 {
		r.t.Errorf("alerts: %v fire before the fault", firing)
	}
	firing := r.alerts("during", r.scrapes, faultTime-gracePeriod)
	r.t.Logf("the alerts %v fire", firing)
	wanted := r.fault.signs.alerts
	if len(wanted) > 0 && !slices.ContainsFunc(firing, func(alert string) bool { return slices.Contains(wanted, alert) }) {
		r.t.Errorf("alerts: none of %v fires", wanted)
	}
}

// report checks the calls and returns the fault's rows of the table, even if the cluster has not recovered.
func (r *trial) report() (rows string) {
	if r.ended == 0 {
		return ""
	}
	r.load.stop()
	for _, column := range columns {
		var c cell
		for _, p := range r.load.parts {
			c.add(p.Ops(), column, r.began, r.ended)
		}
		if late := c.lateFailures; len(late) > 0 {
			r.t.Errorf("calls: %s: %d failed after %v, such as:\n%s", column, len(late), gracePeriod, strings.Join(late[:min(len(late), 3)], "\n"))
		}
		if c.lateWrites == 0 {
			r.t.Errorf("calls: %s: no write was acknowledged after %v", column, gracePeriod)
		}
		rows += tableRow(append([]string{r.fault.name, string(column)}, c.figures()...)...)
	}
	observations := r.observations()
	r.save("observations.txt", observations)
	if r.t.Failed() {
		r.t.Log(observations)
	}
	return rows
}

func (r *trial) observations() string {
	var text strings.Builder
	var previous string
	for _, s := range r.statuses {
		if s.String() != previous {
			fmt.Fprintf(&text, "status from %v: %v\n", s.at, s.status)
		}
		previous = s.String()
	}
	fmt.Fprintf(&text, "metrics every %v, from %v before the fault:\n%s", scrapeInterval, calmTime, linkMetrics(r.scrapes))
	for line := range strings.Lines(r.log("haproxy")) {
		if strings.Contains(line, "Server nodes/") {
			text.WriteString("HAProxy: " + line)
		}
	}
	return text.String()
}
