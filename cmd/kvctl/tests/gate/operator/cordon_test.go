package operator

import (
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
)

const (
	exitUsage       = 2
	exitUnavailable = 5
	exitDenied      = 8
	exitPartial     = 15
)

// operate returns an operator of a cluster without faults.
func operate(t *testing.T, c *nodetest.Cluster) *operator {
	return newOperator(&scenario{t: t, Cluster: c, rng: rand.New(rand.NewPCG(1, 0))}, new(tally))
}

// expect runs a command, checks its exit code and parts of its output, and returns the output.
func (o *operator) expect(want int, command string, parts ...string) string {
	o.t.Helper()
	code, stdout, stderr := o.run(o.endpoints(), command)
	out := stdout + stderr
	if code != want {
		o.t.Fatalf("kvctl %s: exit code %d, want %d:\n%s", command, code, want, out)
	}
	for _, part := range parts {
		if !strings.Contains(out, part) {
			o.t.Fatalf("kvctl %s: the output lacks %q:\n%s", command, part, out)
		}
	}
	return out
}

func (o *operator) must(err error) {
	o.t.Helper()
	if err != nil {
		o.t.Fatal(err)
	}
}

func leaderships(s *nodetest.Server) (n int) {
	for _, g := range s.Node().Store().Groups() {
		if g.Leads() {
			n++
		}
	}
	return n
}

func TestMT1_LeadersStayOffACordonedNode(t *testing.T) {
	for name, balance := range map[string]bool{"balancing": true, "not balancing": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				o := operate(t, nodetest.Start(t, nodetest.Options{Configure: func(_ int, c *config.Config) { c.Balance = balance }}))
				n1 := o.Servers[0]
				wantNone := func(when string) {
					t.Helper()
					if n := leaderships(n1); n > 0 {
						t.Fatalf("n1 leads %d shards %s", n, when)
					}
				}
				o.expect(0, "cluster move-leader 1 --to n1")
				o.expect(0, "cluster move-leader 2 --to n1")
				o.expect(0, "node cordon n1 --for 1h", "is safe to stop")
				wantNone("after the command")
				o.expect(0, "cluster events", "n1 was cordoned (until ")
				o.expect(0, "cluster status", "n1 is cordoned until", "kvctl node uncordon n1")
				o.expect(exitConflict, "cluster move-leader 2 --to n1", "cordoned")
				o.expect(0, "cluster balance-leaders", "n1 is skipped: it is cordoned")
				for range 2 {
					o.expect(0, "cluster move-leader 2")
					wantNone("after a transfer to any node")
				}

				o.must(n1.Stop())
				n1.Configure(func(c *config.Config) { c.Zone = "moved" }) // it registers again
				o.must(n1.Start())
				for range 45 {
					time.Sleep(time.Second)
					wantNone("after a restart")
				}
				o.expect(0, "cluster nodes", "moved", "is cordoned until")

				o.expect(0, "node uncordon n1", "no longer cordoned")
				o.expect(0, "node uncordon n1", "was not cordoned")
				if balance {
					if time.Sleep(time.Minute); leaderships(n1) == 0 {
						t.Error("no leadership has returned")
					}
				}
			})
		})
	}
}

func TestMT1_MT3_ACordonNeverCostsAvailability(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := operate(t, nodetest.Start(t, nodetest.Options{Shards: 1}))
		o.must(o.Servers[2].Stop())
		o.printsBlock("maintenance-not-safe", exitUnavailable, "node cordon n1 --timeout 3s", "not safe to stop", "n3 is unreachable")
		o.expect(exitConflict, "node cordon n2", "already cordoned (n1)")
		o.expect(exitUnavailable, "node cordon n2 --force --timeout 3s -o json", `"safe_to_stop": false`)

		// Only cordoned nodes can be elected now.
		o.Servers[1].Crash(100, o.rng)
		o.must(o.Servers[1].Start())
		o.expect(0, "put k v --timeout 20s")

		o.must(o.Servers[2].Start())
		o.expect(exitUnavailable, "node cordon n1 --timeout 20s", "n2 is also cordoned")
		if n := leaderships(o.Servers[2]); n != 2 {
			t.Errorf("the only node without a cordon leads %d of 2 shards", n)
		}
		o.expect(0, "node uncordon n2")
		o.expect(0, "node cordon n1", "is safe to stop")
	})
}

func TestMT2_ACordonPostponesTheRepairUntilItExpires(t *testing.T) {
	for _, skew := range []time.Duration{24 * time.Hour, -24 * time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			var skews nodetest.Skews
			o := operate(t, nodetest.Start(t, nodetest.Options{Shards: 1, Clock: skews.Clock,
				Configure: func(_ int, c *config.Config) { c.RepairAfter = 5 * time.Second }}))
			o.join()
			n3 := o.Servers[2].Node().Self().ID
			isMember := func() bool {
				rec, _ := o.Servers[0].Node().Map().Shard(2)
				_, is := rec.On(n3)
				return is
			}
			o.expect(0, "node cordon n3 --for 1m")
			o.must(o.Servers[2].Stop())
			o.expect(0, "cluster move-leader 1 --to n2")
			skews.Set(0, skew)
			o.expect(0, "cluster move-leader 1 --to n1")

			if time.Sleep(45 * time.Second); !isMember() {
				t.Fatalf("with the controller's clock off by %v, the replica was replaced during the cordon", skew)
			}
			if out := o.expect(0, "cluster status", "n3 is cordoned for maintenance"); strings.Contains(out, "replace") {
				t.Errorf("the status advises a replacement:\n%s", out)
			}
			o.expect(0, "cluster plan", "its cordon postpones the repair")
			o.expect(exitConflict, "node replace n3", "uncordon")

			if time.Sleep(35 * time.Second); isMember() {
				t.Fatalf("with the controller's clock off by %v, the replica was not replaced after the cordon", skew)
			}
			o.expect(0, "cluster events", "n3 is no longer cordoned (the cordon expired)")
		})
	}
}

// join adds a node and waits until it is a member.
func (o *operator) join() *nodetest.Server {
	s := o.Add()
	s.Configure(func(c *config.Config) { c.Join = []string{o.Servers[0].Address()} })
	o.must(s.Start())
	time.Sleep(3 * time.Second)
	o.expect(0, "node ready "+s.Name)
	return s
}

func TestMT2_ACordonedNodeReceivesNoReplicasButCanBeDrained(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := operate(t, nodetest.Start(t, nodetest.Options{Shards: 1}))
		o.join()
		o.expect(0, "node cordon n4")
		o.expect(0, "node cordon n1") // they share no shard
		o.expect(exitConflict, "shard move 2 --from n1 --to n4", "n4 is cordoned")
		o.expect(exitTimeout, "node drain n1 --timeout 10s", "n4 receives none")
		o.expect(0, "node uncordon n4")
		o.expect(0, "node drain n1 --timeout 2m")
		o.expect(0, "node remove n1")
	})
}

func TestACordonIsValidated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := operate(t, nodetest.Start(t, nodetest.Options{Nodes: 1, Shards: 1}))
		o.expect(exitUsage, "node cordon n1 --for 0s", "positive")
		o.expect(exitUsage, "node cordon n1 --for 169h", "between 1s and 168h")
	})
}
