package kubernetes

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/tests/harness"
)

const clientService = "ringfort-client." + namespace + ".svc"

func TestReadinessFollowsTheNetwork(t *testing.T) {
	needKubernetes(t)
	c := newCluster(t, map[string]string{})
	app := &application{c: c}
	c.step("install with a client service")
	c.helm("install", "--set=clientService.enabled=true,podDisruptionBudget.coverRollouts=true", allPorts)
	app.writeDuring(func() { c.awaitHealthy(3) })

	c.step("a pod that is cut off leaves the client service, and counts against the disruption budget")
	before := c.pods()
	cut := c.sandbox("ringfort-2")
	harness.Check(t, cut.disconnect())
	c.awaitEndpoints(clientService, before[:2])
	c.awaitEndpoints(service, before)
	c.await("no other pod may be evicted", func() bool { return !c.mayEvict("ringfort-0") })

	c.step("it returns without a restart")
	harness.Check(t, cut.connect())
	c.awaitEndpoints(clientService, before)
	c.awaitHealthy(3)

	c.step("after the loss of two volumes, no pod is ready")
	harness.Check(t, c.sandbox("ringfort-1").disconnect())
	harness.Check(t, cut.disconnect())
	c.kubectl("delete", "pvc", "data-ringfort-1", "data-ringfort-2", "--wait=false")
	c.kubectl("delete", "pod", "ringfort-1", "ringfort-2")
	c.awaitReady(0)

	c.step("an upgrade would not form a new cluster from the empty pods")
	if strings.Contains(succeeded(t, c.startHelm("upgrade", "--dry-run=server").Wait()), "name: ringfort-init-") {
		t.Error("the upgrade has an init Job")
	}

	c.step("kvctl recovers the shards through the pod that is left")
	c.await("the shards are recovered", func() bool { return c.kvctl("shard", "recover", "--yes").Code == 0 })
	c.awaitReady(3)
	c.awaitHealthy(3)
	app.verify()
	app.usePorts(clientService)
}

// awaitEndpoints waits until a Service leads to exactly the given pods.
func (c *cluster) awaitEndpoints(service string, pods []pod) {
	c.t.Helper()
	c.await(service+" has the expected endpoints", func() bool {
		addresses := c.dnsRecords()[service+".cluster.local."]
		missing := func(p pod) bool { return !slices.Contains(addresses, netip.MustParseAddr(p.Status.PodIP)) }
		return len(addresses) == len(pods) && !slices.ContainsFunc(pods, missing)
	})
}
