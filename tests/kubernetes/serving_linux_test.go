package kubernetes

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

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
	c.wantInitJob(false)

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

func TestInitJobWithoutHooks(t *testing.T) {
	needKubernetes(t)
	c := newCluster(t, map[string]string{})
	upgrade := func(flags ...string) { succeeded(t, c.startHelm("upgrade", flags...).Wait()) }
	replacePods := func() { // kubectl can wait forever for a pod that a rollout replaces at the same time.
		old := c.kubectl("get", "pods", "--output=jsonpath={..uid}")
		c.kubectl("delete", "pods", "--selector=app=ringfort", "--wait=false", "--ignore-not-found")
		c.await("the pods are replaced", func() bool {
			return len(slices.DeleteFunc(c.pods(), func(p pod) bool { return strings.Contains(old, p.Metadata.UID) })) == 2
		})
	}
	replaceFirstVolume := func() {
		c.kubectl("delete", "pvc", "data-ringfort-0", "--wait=false")
		replacePods()
	}

	c.step("an installation that never formed gets a new Job, even if its own is gone")
	succeeded(t, c.startHelm("install", "--set=hooks.enabled=false,init.deleteFinishedJob=true",
		"--set=replicas=2,init.replicationFactor=1,image.tag=missing").Wait())
	c.await("the pods exist", func() bool { return len(c.pods()) == 2 })
	c.kubectl("delete", "job", "ringfort-init-1")
	c.wantInitJob(true)
	upgrade()

	c.step("it is repaired after a volume was replaced")
	stamp := c.kubectl("get", "pvc/data-ringfort-1", "--output=jsonpath={.metadata.creationTimestamp}")
	created, err := time.Parse(time.RFC3339, stamp)
	harness.Check(t, err)
	c.await("the chart would count a new claim as newer", func() bool { return time.Since(created) > 6*time.Second })
	replaceFirstVolume()
	c.wantInitJob(true)
	upgrade("--set=image.tag=a")
	replacePods()
	c.awaitReady(2)
	c.await("the Job is gone", func() bool { return c.kubectl("get", "jobs", "--output=name") == "" })

	c.step("an empty pod forms no second cluster while the pod with the data is down")
	upgrade("--set=image.tag=missing")
	replaceFirstVolume()
	c.await("the StatefulSet has no ready pod", func() bool {
		return c.kubectl("get", "statefulset/ringfort", "--output=jsonpath={.status.readyReplicas}") == ""
	})
	c.wantInitJob(false)
}

// wantInitJob checks whether an upgrade would try to form a cluster.
func (c *cluster) wantInitJob(want bool) {
	c.t.Helper()
	manifest := succeeded(c.t, c.startHelm("upgrade", "--dry-run=server").Wait())
	if got := strings.Contains(manifest, "name: ringfort-init-"); got != want {
		c.t.Fatalf("the upgrade has an init Job: %t, want %t", got, want)
	}
}
