package kubernetes

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/shardmap"
	"github.com/ringfort/ringfort/tests/harness"
	"github.com/ringfort/ringfort/tests/seaweed"
)

func TestValues(t *testing.T) {
	needKubernetes(t)
	for values, reason := range map[string]string{
		"replica=5":                        "'?replica'? .*not allowed",
		"replicas=0":                       "replicas",
		"replicas=2":                       "below init.replicationFactor",
		"backup.keep=6m":                   "backup.keep",
		"backup.keep=1.5d":                 "backup.keep",
		"backup.keep=1d12h":                "backup.keep",
		"backup.every=1d12h":               "backup.every",
		"hooks.podLabels.app=ringfort":     "selects the pods",
		"backup.every=hourly":              "backup.every",
		"backup.to=/b,hooks.enabled=false": "no effect without hooks",
		"config.data-dir=/tmp":             "managed by the chart",
		"zones.enabled=true":               "set zones.podLabel",
		"clientService.enabled=true":       "no port to serve",
		"podLabels.app=other":              "selects the pods",
		"fullnameOverride=a.b":             "must be a DNS label",
	} {
		refused(t, helmTemplate("--set="+values), reason)
	}
	helmTemplate("--values=testdata/values.yaml").Wants(t, `"--max-value-bytes=8388608"`, `"--balance=off"`, `"--audit-keys=false"`,
		`"--leader-leases=on"`, `"--previous-values=off"`,
		"- --allow-fewer-zones", "sidecar: none", "inject: disabled", "activeDeadlineSeconds: 3600")
}

func TestUpgrades(t *testing.T) {
	needKubernetes(t)
	c := newCluster(t, map[string]string{})
	app := &application{c: c}
	c.step("install in three zones, under the restricted Pod Security Standard")
	c.kubectl("label", "namespace", namespace, "pod-security.kubernetes.io/enforce=restricted")
	c.kubectl("apply", "--dry-run=server", "--warnings-as-errors", "--filename",
		c.write("all.yaml", succeeded(t, helmTemplate("--values=testdata/values.yaml"))))
	c.helm("install", "--set=zones.enabled=true,zones.podLabel=topology.kubernetes.io/zone")
	zones := map[string]bool{}
	for _, node := range c.awaitHealthy(3) {
		zones[node.Zone] = true
	}
	if len(zones) != 3 {
		t.Errorf("the nodes are in the zones %v", zones)
	}
	succeeded(t, c.startHelm("test").Wait())
	refused(t, c.startHelm("upgrade", "--set=fullnameOverride=other").Wait(), "set fullnameOverride to ringfort")

	app.writeDuring(func() {
		c.step("a rolling upgrade and evictions wait for a pod that serves, but cannot catch up")
		before := c.pods()
		c.isolateNext("ringfort-2")
		upgrade := c.startHelm("upgrade", "--wait", "--set=image.tag=b,clientService.enabled=true", allPorts)
		behind := c.awaitProbes(before[2])
		serves := *behind.ReadinessProbe
		serves.HTTPGet.Path = "/readyz"
		c.await("the isolated node serves", func() bool { return behind.responds(t.Context(), serves) })
		if !behind.responds(t.Context(), *behind.StartupProbe) || behind.responds(t.Context(), *behind.ReadinessProbe) {
			t.Error("a pod that catches up must count as started, so that its liveness is probed, but not as ready")
		}
		c.wantUntouched(before[:2])
		if c.mayEvict("ringfort-0") {
			t.Error("the disruption budget allows a second pod to stop")
		}
		c.isolateNext("")
		harness.Check(t, behind.connect())
		succeeded(t, upgrade.Wait())
		c.await("a pod may be evicted", func() bool { return c.mayEvict("ringfort-0") })
		app.usePorts("ringfort-client." + namespace + ".svc")

		c.step("an upgrade with an invalid flag stops at the first pod, and is rolled back")
		before = c.pods()
		succeeded(t, c.startHelm("upgrade", "--set=config.cache-size=plenty").Wait())
		c.await("the pod is replaced", func() bool { return c.sandbox("ringfort-2").Metadata.UID != before[2].Metadata.UID })
		c.helm("rollback", "2")
		c.awaitHealthy(3)
		c.wantUntouched(before[:2])
	})

	c.step("a cold start succeeds while one node is lost")
	c.isolateNext("ringfort-0")
	c.kubectl("delete", "pods", "--selector=app=ringfort")
	c.awaitReady(2)
	app.writeDuring(func() {
		c.step("an upgrade that would stop a second node is refused")
		before := c.pods()
		refused(t, c.startHelm("upgrade", "--set=image.tag=a").Wait(), "ringfort-check")
		c.wantUntouched(before[1:])

		c.step("the lost node is replaced with an empty volume")
		c.isolateNext("")
		c.kubectl("delete", "pvc", "data-ringfort-0", "--wait=false")
		c.kubectl("delete", "pod", "ringfort-0")
		c.awaitReady(3)
		c.awaitHealthy(3)
	})

	c.step("the data survives an uninstallation")
	c.helm("uninstall")
	c.await("the pods are gone", func() bool { return len(c.pods()) == 0 })
	c.helm("install", "--wait-for-jobs")
	app.verify()
}

func TestRolloutPolicy(t *testing.T) {
	needKubernetes(t)
	c := newCluster(t, map[string]string{})
	c.helm("install", "--set=podDisruptionBudget.coverRollouts=true")
	before := c.pods()

	c.step("a rolling restart waits while the lowest pod is down")
	c.isolateNext("ringfort-0")
	c.kubectl("delete", "pod", "ringfort-0")
	down := c.awaitProbes(before[0])
	c.kubectl("rollout", "restart", "statefulset/ringfort")
	c.await("the StatefulSet tries to stop a pod", func() bool {
		return strings.Contains(c.kubectl("get", "events"), "delete Pod ringfort-2")
	})
	c.wantUntouched(before[1:])

	c.step("it continues when that pod has caught up")
	c.isolateNext("")
	harness.Check(t, down.connect())
	c.kubectl("rollout", "status", "statefulset/ringfort", "--timeout="+timeout.String())
	c.awaitHealthy(3)
}

func TestScaling(t *testing.T) {
	needKubernetes(t)
	c := newCluster(t, map[string]string{})
	c.step("install")
	c.helm("install", "--set=config.repair-after=0s") // Only the hooks may move replicas off a node.
	first, app := c.pods(), &application{c: c}
	app.writeDuring(func() {
		c.step("scale up")
		c.helm("upgrade", "--set=replicas=5")
		was := c.awaitHealthy(5)

		c.step("scale down by a rollback")
		c.helm("rollback", "1")
		c.awaitHealthy(3)

		c.step("scale up with the old volumes")
		c.helm("upgrade", "--set=replicas=5")
		for i, node := range c.awaitHealthy(5) {
			if node.ID != was[i].ID {
				t.Errorf("%s has returned with another ID", node.Name)
			}
		}

		c.step("scaling below the replication factor is refused")
		all := c.pods()
		refused(t, c.startHelm("upgrade", "--set=replicas=2,init.replicationFactor=1").Wait(), "ringfort-drain")
		c.wantUntouched(all)

		c.step("an upgrade with the previous number cancels a drain")
		succeeded(t, c.kvctl("cluster", "scale", "prepare", "4", "--prefix=ringfort-"))
		c.helm("upgrade", "--set=replicas=5")
		c.awaitHealthy(5)
	})

	c.step("a scale-down without a drain is undone")
	c.kubectl("scale", "statefulset/ringfort", "--replicas=3")
	c.await("two pods are gone", func() bool { return len(c.pods()) == 3 })
	refused(t, c.kvctl("cluster", "scale", "finish", "3", "--prefix=ringfort-"), "still holds replicas")
	c.kubectl("scale", "statefulset/ringfort", "--replicas=5")
	c.awaitHealthy(5)

	app.writeDuring(func() {
		c.step("scale down by an upgrade")
		flags := []string{"--set=replicas=3"}
		if !strings.HasPrefix(c.start("helm", "version", "--short").Wait().Stdout, "v3.") {
			flags = append(flags, "--force-conflicts")
		}
		c.helm("upgrade", flags...)
		c.awaitHealthy(3)
		c.wantUntouched(first)
	})
}

func TestBackups(t *testing.T) {
	needKubernetes(t)
	const location = "s3://" + seaweed.Bucket + "/shop"
	c := newCluster(t, map[string]string{})
	app := &application{c: c}
	s3 := seaweed.Start(t, gateway, 9341)
	c.kubectl("create", "secret", "generic", "s3", "--from-env-file", c.write("s3.env", strings.Join(s3.Env, "\n")))
	schedule := func() harness.Result { return c.kvctl("backup", "schedule", "show") }

	c.step("add a schedule and its credentials to a running cluster")
	c.helm("install")
	app.writeDuring(func() {
		c.helm("upgrade", "--set=backup.credentialsSecret=s3,backup.keep=2d,backup.continuous=true,backup.to="+location)
		schedule().Wants(t, "^keep +2d$")

		c.step("an upgrade does not resume a paused schedule, unless its record is deleted")
		succeeded(t, c.kvctl("backup", "schedule", "remove"))
		c.helm("upgrade")
		refused(t, schedule(), "no backup schedule")
		c.kubectl("delete", "configmap", "ringfort-backup")
		c.helm("upgrade")
		schedule().Wants(t, "^keep +2d$")

		c.step("a rollback does not shorten the retention")
		c.helm("upgrade", "--set=backup.keep=")
		c.helm("rollback")
		schedule().Wants(t, "^keep +forever$")
	})
	written := time.Now()
	c.await("all writes are backed up", func() bool {
		var state struct {
			Until time.Time `json:"changes_until"`
		}
		harness.Check(t, json.Unmarshal([]byte(c.kvctl("backup", "schedule", "show", "--output=json").Stdout), &state))
		return state.Until.After(written)
	})

	c.step("restore into a new cluster")
	c.helm("uninstall")
	c.kubectl("delete", "pvc", "--all")
	c.helm("install", "--set=backup.credentialsSecret=s3")
	succeeded(t, c.kvctl("backup", "restore", "--from="+location, "--at=latest"))
	app.verify()
}

func TestRepairedInstallation(t *testing.T) {
	needKubernetes(t)
	for _, nodes := range []int{1, 3} {
		t.Run(fmt.Sprint(nodes), func(t *testing.T) {
			c := newCluster(t, map[string]string{})
			values := fmt.Sprintf("--set=replicas=%d,init.replicationFactor=%[1]d,tls.enabled=false,image.tag=missing", nodes)
			refused(t, c.startHelm("install", values, "--wait", "--timeout=5s").Wait(), "deadline|timed out")
			upgrade := c.startHelm("upgrade", "--set=image.tag=a", "--wait")
			c.await("the highest pod is replaced", func() bool {
				s := c.sandbox(fmt.Sprint("ringfort-", nodes-1))
				return s != nil && s.Image == "ringfort:a"
			})
			for i := range nodes - 1 {
				c.kubectl("delete", "pod", fmt.Sprint("ringfort-", i))
			}
			succeeded(t, upgrade.Wait())
			c.awaitHealthy(nodes)
			succeeded(t, c.kvctl("put", "key", "value"))
		})
	}
}

func TestManifestOverTheReleasedOne(t *testing.T) {
	needKubernetes(t)
	for _, release := range upgradedReleases() {
		t.Run(release.Version, func(t *testing.T) { applyOverRelease(t, release) })
	}
}

func upgradedReleases() (releases []harness.Release) {
	for _, release := range harness.Releases {
		// The latest release may have today's cluster version, which leaves no upgrade to finish.
		if release.Level >= shardmap.NewestLevel-1 {
			releases = append(releases, release)
		}
	}
	return releases
}

func applyOverRelease(t *testing.T, release harness.Release) {
	released, err := exec.Command("git", "show", release.Commit+":deploy/kubernetes.yaml").Output()
	harness.Check(t, err)
	programs := filepath.Dir(release.Build(t))
	harness.Check(t, os.Link(harness.Program(t, "kvctl"), filepath.Join(programs, "kvctl")))
	c := newCluster(t, map[string]string{"ringfort:released": programs})
	apply := func(manifest, tag string) {
		manifest = regexp.MustCompile(`image: \S+`).ReplaceAllString(manifest, "image: ringfort:"+tag)
		c.kubectl("apply", "--filename", c.write("manifest.yaml", manifest))
		c.kubectl("rollout", "status", "statefulset/ringfort", "--timeout="+timeout.String())
	}
	c.step("apply the released manifest with the released kvnode")
	apply(string(released), "released")
	app := &application{c: c}
	app.writeDuring(func() {
		c.step("apply today's manifest")
		manifest := readFile(t, manifestFile)
		apply(manifest, "a")

		c.step("apply it with another image and the optional lines")
		c.await("no Job is running", func() bool { return c.kubectl("get", "jobs", "--output=jsonpath={..status.active}") == "" })
		apply(strings.NewReplacer(portsMarker, "", rootMarker, "").Replace(manifest), "b")
		c.awaitHealthy(3)
		app.usePorts(service)

		c.step("hand the running cluster over to Helm")
		c.kubectl("delete", "statefulset", "ringfort", "--cascade=orphan")
		c.helm("install", "--take-ownership", allPorts)
		c.awaitHealthy(3)
		succeeded(t, c.kvctl("cluster", "upgrade", "finish"))
	})
}
