package kubernetes

import (
	"crypto/sha256"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/tests/harness"
)

var update = flag.Bool("update", false, "generate deploy/kubernetes.yaml; needs helm")

const (
	chart        = "../../deploy/helm"
	manifestFile = "../../deploy/kubernetes.yaml"
	portsMarker  = "#ports "
	rootMarker   = "#root "
	rootInPods   = "--set=tls.rootInPods=true"
	allPorts     = "--set=http.enabled=true,redis.enabled=true,redisCluster.enabled=true,redisSentinel.enabled=true,etcd.enabled=true"
)

const manifestHeader = `#
# Three nodes on Kubernetes, for those who do not use Helm; see docs/operate/kubernetes.md. Set both image
# fields to where you have pushed the image from make dist VERSION=0.10.0. Then create certificates
# for the names of the service and the pods, which include the namespace:
#
#   NS=default
#   kvctl cert create --hosts ringfort
#   kvctl cert node ringfort --hosts "ringfort,ringfort.$NS,ringfort.$NS.svc,ringfort.$NS.svc.cluster.local,*.ringfort,*.ringfort.$NS.svc"
#   kubectl -n $NS create secret generic ringfort-node --from-file=certs/ringfort
#   kubectl -n $NS create secret generic ringfort-root --from-file=certs/root
#   kubectl -n $NS apply -f deploy/kubernetes.yaml
#
# If a running cluster's certificate lacks these names, issue it again and update the secret
# ringfort-node before you apply this file. If it has more than three nodes, set replicas too.
#
# The HTTP, Redis and etcd ports are off. To enable them, remove the marker from the lines
# below that have one, or only from those of the ports that you need:
#
#   sed 's/#ports //' deploy/kubernetes.yaml | kubectl -n $NS apply -f -
#
# To run kvctl with kubectl exec, remove the marker "#root" and its space in the same way. Anyone who
# may exec into a pod can then copy root's key, read all data and administer the cluster.
`

func TestManifestIsUpToDate(t *testing.T) {
	if *update {
		lines := renderManifest(t, allPorts, rootInPods)
		markAdded(t, renderManifest(t, allPorts), lines, rootMarker)
		markAdded(t, renderManifest(t), lines, portsMarker)
		body := manifestHeader + strings.Join(lines, "")
		harness.Check(t, os.WriteFile(manifestFile, []byte(stamp(t, body)+"\n"+body), 0o644))
	}
	first, body, _ := strings.Cut(readFile(t, manifestFile), "\n")
	if first != stamp(t, body) || !strings.HasPrefix(body, manifestHeader) {
		t.Error("deploy/kubernetes.yaml does not match the chart: make your change in deploy/helm, and run make manifest")
	}
}

func TestNodesLackRootCertificateByDefault(t *testing.T) {
	for document := range strings.SplitSeq(readFile(t, manifestFile), "\n---\n") {
		if strings.Contains(document, "kind: StatefulSet") && regexp.MustCompile(`(?m)^[^#\n]*ringfort-root`).MatchString(document) {
			t.Error("the nodes' pods mount root's certificate")
		}
	}
}

// Without a quorum, no pod is ready. Nothing that restores the quorum may therefore depend on readiness.
func TestOnlyReadinessDependsOnOtherNodes(t *testing.T) {
	manifest := readFile(t, manifestFile)
	for _, want := range []string{
		`readinessProbe: {httpGet: {path: "/readyz?caught-up&serving",`,
		"startupProbe: {httpGet: {path: /healthz,",
		"livenessProbe: {httpGet: {path: /healthz,",
		"publishNotReadyAddresses: true",
		"podManagementPolicy: Parallel",
		`{name: RINGFORT_ENDPOINTS, value: "ringfort-0.ringfort:7401,`,
	} {
		if !strings.Contains(manifest, want) {
			t.Errorf("the manifest lacks %s", want)
		}
	}
}

func TestInstructionsBuildTheChartsImage(t *testing.T) {
	command := "make dist VERSION=" + regexp.MustCompile(`appVersion: (\S+)`).FindStringSubmatch(readFile(t, chart+"/Chart.yaml"))[1]
	for _, path := range []string{manifestFile, "../../docs/operate/kubernetes.md"} {
		if !strings.Contains(readFile(t, path), command) {
			t.Errorf("%s does not say %s", path, command)
		}
	}
}

// stamp returns the manifest's first line. Its checksum covers the chart and the rest of the
// manifest, so a change to either is noticed without Helm.
func stamp(t *testing.T, body string) string {
	sum := sha256.New()
	fmt.Fprint(sum, body)
	harness.Check(t, fs.WalkDir(os.DirFS(chart), ".", func(path string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() && !strings.HasPrefix(entry.Name(), ".") {
			fmt.Fprintln(sum, path, readFile(t, chart+"/"+path))
		}
		return err
	}))
	return fmt.Sprintf("# Generated from deploy/helm by make manifest (checksum %.8x). Edit only a copy.", sum.Sum(nil))
}

func renderManifest(t *testing.T, flags ...string) (lines []string) {
	r := helmTemplate(append(flags, "--set=hooks.enabled=false,init.deleteFinishedJob=true")...)
	for line := range strings.Lines(strings.TrimPrefix(succeeded(t, r), "---\n")) {
		if line != "\n" && !strings.HasPrefix(line, "# Source: ") {
			lines = append(lines, line)
		}
	}
	return lines
}

// markAdded turns the lines of full that plain lacks into comments.
func markAdded(t *testing.T, plain, full []string, marker string) {
	for i, line := range full {
		if len(plain) > 0 && line == plain[0] {
			plain = plain[1:]
		} else if text := strings.TrimLeft(line, " "); !strings.HasPrefix(text, "#") {
			full[i] = strings.TrimSuffix(line, text) + marker + text
		}
	}
	if len(plain) > 0 {
		t.Fatalf("options may only add lines, but they change %q", plain[0])
	}
}

func helmTemplate(flags ...string) harness.Result {
	args := append([]string{"template", "ringfort", chart, "--kube-version=1.34.0"}, flags...)
	return harness.Start(exec.Command("helm", args...), []string{"KUBECONFIG=" + os.DevNull}).Wait()
}

// succeeded returns the output of a command that must not have failed.
func succeeded(t *testing.T, r harness.Result) string {
	t.Helper()
	if r.Code != 0 {
		t.Fatal(r)
	}
	return r.Stdout
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	harness.Check(t, err)
	return string(data)
}
