package lifecycle

import (
	"crypto/x509"
	"encoding/json"
	"strings"
	"testing"
	"testing/synctest"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/node/status/adminhttp"
)

// unfinished is why a rolling restart has to wait at a node, empty if it may go on.
func unfinished(t *testing.T, c *nodetest.Cluster, index int) string {
	t.Helper()
	status, body := c.HTTPGet(t, index, "/readyz?verbose")
	var r adminhttp.Readiness
	if err := json.Unmarshal([]byte(body), &r); err != nil || status != 200 {
		t.Fatalf("%d %s, %v", status, body, err)
	}
	if status, _ := c.HTTPGet(t, index, "/shards"); r.Unfinished != "" && status != 503 {
		t.Errorf("/shards says %d although %s", status, r.Unfinished)
	}
	return r.Unfinished
}

// A node that can dial nobody works as long as the others' connections to it last. That
// shows at once, so that a rolling restart ends with it and not with the last node.
func TestANodeThatCanDialNobodyIsAProblem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Configure: nodetest.WithAdmin})
		last := func() *adminv1.NodeSummary { return c.Client(t, 0).Status().GetNodes()[2] }
		nodetest.Await(t, "all are connected", func() bool { return last().GetLinksUp() == 2 && unfinished(t, c, 2) == "" })

		if err := c.Servers[2].Stop(); err != nil {
			t.Fatal(err)
		}
		c.Network.Refuse(2, x509.UnknownAuthorityError{})
		if err := c.Servers[2].Start(); err != nil {
			t.Fatal(err)
		}
		nodetest.Await(t, "its replicas follow", func() bool { return c.FollowsAll(t, 2) })
		if why := unfinished(t, c, 2); !strings.Contains(why, "n1: x509: certificate signed by unknown authority") {
			t.Errorf("unfinished: %q", why)
		}
		n3 := last()
		if !n3.GetReachable() || n3.GetLinksUp() != 0 || len(n3.GetLinksDown()) != 2 {
			t.Errorf("as others see it: %v", n3)
		}
		for _, l := range n3.GetLinksDown() {
			if l.GetReason() != adminv1.LinkReason_LINK_REASON_UNKNOWN_AUTHORITY || l.GetDownUs() == 0 {
				t.Errorf("link %v", l)
			}
		}
		if n1 := c.Client(t, 2).Status().GetNodes()[0]; n1.GetReachable() || !strings.HasPrefix(n1.GetUnreachable(), "x509: ") ||
			n1.GetUnreachableReason() != adminv1.LinkReason_LINK_REASON_UNKNOWN_AUTHORITY {
			t.Errorf("as it sees others: %v", n1)
		}

		c.Network.Refuse(2, nil)
		nodetest.Await(t, "it is connected", func() bool { return last().GetLinksUp() == 2 && unfinished(t, c, 2) == "" })
	})
}

// A node that lost its data directory is there again as another one, without replicas: a
// rolling restart that went on would take the second copy down.
func TestANodeThatLostItsDiskIsNotDone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Configure: nodetest.WithAdmin})
		wiped := c.Servers[2]
		old := wiped.Node().Self()
		wiped.Crash(0, nil)
		wiped.Wipe()
		wiped.Configure(nodetest.WithSeeds(c.Servers[0]))
		if err := wiped.Start(); err != nil {
			t.Fatal(err)
		}
		nodetest.Await(t, "it has joined", func() bool {
			status, _ := c.HTTPGet(t, 2, "/readyz")
			return status == 200
		})
		if why := unfinished(t, c, 2); !strings.Contains(why, "node "+old.ID.Short()+", which had its address") {
			t.Errorf("unfinished: %q", why)
		}
		for _, n := range c.Client(t, 0).Status().GetNodes() {
			if n.GetNode().GetId() == string(old.ID) && n.GetUnreachableReason() != adminv1.LinkReason_LINK_REASON_OTHER_NODE {
				t.Errorf("the lost node: %v", n)
			}
		}
		// One that joins where nobody was before has nothing to wait for.
		late := c.Add()
		late.Configure(nodetest.WithSeeds(c.Servers[0]))
		if err := late.Start(); err != nil {
			t.Fatal(err)
		}
		nodetest.Await(t, "the new one has joined", func() bool {
			status, _ := c.HTTPGet(t, 3, "/readyz")
			return status == 200
		})
		if why := unfinished(t, c, 3); why != "" {
			t.Errorf("a new node: %q", why)
		}
	})
}

// Where the disks of a majority are lost nobody can be enrolled, and starting a node with
// --join once more helps nobody.
func TestWithoutTheSystemShardNobodyIsEnrolled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Configure: nodetest.WithAdmin})
		for _, s := range c.Servers[1:] {
			s.Crash(0, nil)
			s.Wipe()
			s.Configure(nodetest.WithSeeds(c.Servers[0]))
		}
		if err := c.Servers[1].Start(); err != nil {
			t.Fatal(err)
		}
		fresh := string(c.Servers[1].Node().Self().ID)
		nodetest.Await(t, "it is told of", func() bool {
			for _, n := range c.Client(t, 0).Status().GetNodes() {
				if n.GetNode().GetId() == fresh {
					return strings.Contains(n.GetNote(), "no node can join")
				}
			}
			return false
		})
	})
}

// Addresses change hands: who answers at a member's address is not taken for it.
func TestAForeignNodeAtAMembersAddressIsNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.New(t, nodetest.Options{Logger: nodetest.Logger(), ReplicationFactor: 2, Shards: 1})
		member, gone, foreign := c.Servers[0], c.Servers[1], c.Servers[2]
		for _, s := range []*nodetest.Server{member, gone} {
			if err := s.Start(); err != nil {
				t.Fatal(err)
			}
		}
		nodetest.Await(t, "a cluster of two", func() bool { _, err := c.Init(t.Context(), 0); return err == nil })
		c.AwaitServed(t)
		lost := string(gone.Node().Self().ID)
		if err := gone.Stop(); err != nil {
			t.Fatal(err)
		}
		foreign.Move(gone.Address(), "elsewhere.test:7501")
		if err := foreign.Start(); err != nil {
			t.Fatal(err)
		}
		wants := func(whose string) {
			t.Helper()
			// The first request may still meet the closed connection to the previous owner.
			nodetest.Await(t, "the status names the node"+whose, func() bool {
				for _, n := range c.Client(t, 0).Status().GetNodes() {
					if n.GetNode().GetId() == lost && !n.GetReachable() && strings.Contains(n.GetUnreachable(), foreign.Node().Self().ID.Short()+whose) &&
						n.GetUnreachableReason() == adminv1.LinkReason_LINK_REASON_OTHER_CLUSTER {
						return true
					}
				}
				return false
			})
		}
		wants(", which has not joined a cluster")
		c.Network.CutBoth(0, 2) // or it would be asked to join
		other, err := c.Client(t, 2).Init(t.Context(), &adminv1.InitRequest{Shards: 1, ReplicationFactor: 1})
		if err != nil {
			t.Fatal(err)
		}
		c.Network.HealBoth(0, 2)
		wants(" of another cluster, " + other.GetClusterId())
	})
}
