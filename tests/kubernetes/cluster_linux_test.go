package kubernetes

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/ringfort/ringfort/tests/harness"
)

const (
	namespace = "storage"
	podsPath  = "/api/v1/namespaces/" + namespace + "/pods"
)

// cluster is a Kubernetes cluster with a namespace and certificates for one release, "ringfort".
type cluster struct {
	*kubelet
	chart string
	began time.Time
}

// newCluster offers today's programs as the images ringfort:a and ringfort:b, besides the given ones.
func newCluster(t *testing.T, images map[string]string) *cluster {
	kvctl := harness.Program(t, "kvctl")
	images["ringfort:a"], images["ringfort:b"] = filepath.Dir(kvctl), filepath.Dir(kvctl)
	path, err := filepath.Abs(chart)
	harness.Check(t, err)
	c := &cluster{startKubelet(startControlPlane(t), images), path, time.Now()}
	c.serveDNS()
	c.kubectl("create", "namespace", namespace)
	hosts := fmt.Sprintf("ringfort.%[1]s.svc,ringfort-client.%[1]s.svc,*.ringfort,*.ringfort.%[1]s.svc", namespace)
	succeeded(t, c.start(kvctl, "cert", "create", "--hosts=ringfort").Wait())
	succeeded(t, c.start(kvctl, "cert", "node", "ringfort", "--hosts="+hosts).Wait())
	c.kubectl("create", "secret", "generic", "ringfort-node", "--from-file=certs/ringfort")
	c.kubectl("create", "secret", "generic", "ringfort-root", "--from-file=certs/root")
	return c
}

// step begins the next part of a scenario, unless an earlier one has failed.
func (c *cluster) step(what string) {
	c.t.Helper()
	if c.t.Failed() {
		c.t.FailNow()
	}
	c.t.Logf("%4.0fs %s", time.Since(c.began).Seconds(), what)
}

func (c *cluster) await(what string, is func() bool) {
	c.t.Helper()
	harness.Eventually(c.t, what, timeout, func() bool { return harness.Pause(c.t.Context(), pollInterval) && is() })
}

func (c *cluster) kubectl(args ...string) string {
	c.t.Helper()
	return succeeded(c.t, c.start("kubectl", append(args, "--namespace="+namespace)...).Wait())
}

// startHelm runs a command on the release. An upgrade keeps the values that it does not set.
func (c *cluster) startHelm(verb string, flags ...string) *harness.Command {
	args := []string{verb, "ringfort", "--namespace=" + namespace, "--timeout=" + timeout.String()}
	switch verb {
	case "install":
		args = append(args, c.chart, "--set=image.tag=a", rootInPods)
	case "upgrade":
		args = append(args, c.chart, "--reuse-values")
	}
	return c.start("helm", append(args, flags...)...)
}

func (c *cluster) helm(verb string, flags ...string) {
	c.t.Helper()
	succeeded(c.t, c.startHelm(verb, append(flags, "--wait")...).Wait())
}

func refused(t *testing.T, r harness.Result, reason string) {
	t.Helper()
	if r.Code == 0 {
		t.Fatalf("%v has succeeded", r.Args)
	}
	r.Wants(t, reason)
}

// kvctl runs kvctl in the first pod, as kubectl exec would.
func (c *cluster) kvctl(args ...string) harness.Result {
	cmd := c.sandbox("ringfort-0").command(c.t.Context(), append([]string{"kvctl"}, args...)...)
	return harness.Start(cmd, cmd.Env).Wait()
}

// node is an entry of kvctl cluster status.
type node struct {
	ID, Name, Zone string
	Replicas       int
}

// awaitHealthy waits until the cluster is healthy and consists of count nodes that all hold replicas.
func (c *cluster) awaitHealthy(count int) (nodes []node) {
	c.t.Helper()
	defer func() {
		if c.t.Failed() {
			c.t.Log(c.kvctl("cluster", "status"))
		}
	}()
	c.await(fmt.Sprintf("%d nodes are healthy and hold replicas", count), func() bool {
		r := c.kvctl("cluster", "status", "--check", "--output=json")
		if r.Code != 0 {
			return false
		}
		var status struct{ Nodes []node }
		harness.Check(c.t, json.Unmarshal([]byte(r.Stdout), &status))
		nodes = status.Nodes
		return len(nodes) == count && !slices.ContainsFunc(nodes, func(n node) bool { return n.Replicas == 0 })
	})
	return nodes
}

// pods returns the nodes' pods in the order of their names.
func (c *cluster) pods() []pod {
	var list struct{ Items []pod }
	harness.Check(c.t, c.call("GET", podsPath+"?labelSelector=app=ringfort", nil, &list))
	return list.Items
}

func (c *cluster) awaitReady(count int) {
	c.t.Helper()
	c.await(fmt.Sprint(count, " pods are ready"), func() bool {
		return len(slices.DeleteFunc(c.pods(), func(p pod) bool { return !p.ready() })) == count
	})
}

// wantUntouched checks that pods are still ready, and have not been replaced.
func (c *cluster) wantUntouched(before []pod) {
	c.t.Helper()
	now := c.pods()
	for _, was := range before {
		if !slices.ContainsFunc(now, func(p pod) bool { return p.Metadata.UID == was.Metadata.UID && p.ready() }) {
			c.t.Fatalf("%s has been stopped, or is not ready", was.Metadata.Name)
		}
	}
}

// awaitProbes waits until the successor of a pod has been probed several times, and returns it.
func (c *cluster) awaitProbes(old pod) (s *sandbox) {
	c.t.Helper()
	c.await(old.Metadata.Name+" is replaced and probed", func() bool {
		s = c.sandbox(old.Metadata.Name)
		return s.Metadata.UID != old.Metadata.UID && s.probes.Load() >= 6
	})
	return s
}

// mayEvict reports whether the disruption budget would let kubectl drain evict a pod.
func (c *cluster) mayEvict(name string) bool {
	err := c.call("POST", podsPath+"/"+name+"/eviction?dryRun=All", object{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": object{"name": name}}, nil)
	if e, ok := errors.AsType[*apiError](err); ok && e.status == http.StatusTooManyRequests {
		return false
	}
	harness.Check(c.t, err)
	return true
}
