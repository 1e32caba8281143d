package kubernetes

import (
	"crypto/sha256"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/tests/harness"
)

var update = flag.Bool("update", false, "generate deploy/kubernetes.yaml; needs helm")

const (
	chart        = "../../deploy/helm"
	manifestFile = "../../deploy/kubernetes.yaml"
	portsMarker  = "#ports "
	allPorts     = "--set=http.enabled=true,redis.enabled=true,redisCluster.enabled=true"
)

const manifestHeader = `#
# Three nodes on Kubernetes, for those who do not use Helm; see docs/kubernetes.md. Set both image
# fields to where you have pushed the image from make dist. Then create certificates for the names
# of the service and the pods, which include the namespace:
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
# The HTTP API and the Redis ports are off. To enable them, remove the marker from the lines
# below that have one, or only from those of the ports that you need:
#
#   sed 's/#ports //' deploy/kubernetes.yaml | kubectl -n $NS apply -f -
`

func TestManifestIsUpToDate(t *testing.T) {
	if *update {
		body := manifestHeader + markAdded(t, renderManifest(t), renderManifest(t, allPorts))
		harness.Check(t, os.WriteFile(manifestFile, []byte(stamp(t, body)+"\n"+body), 0o644))
	}
	first, body, _ := strings.Cut(readFile(t, manifestFile), "\n")
	if first != stamp(t, body) || !strings.HasPrefix(body, manifestHeader) {
		t.Error("deploy/kubernetes.yaml does not match the chart: make your change in deploy/helm, and run make manifest")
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

// markAdded returns full, with the lines that plain lacks turned into comments.
func markAdded(t *testing.T, plain, full []string) string {
	var out strings.Builder
	for _, line := range full {
		if len(plain) > 0 && line == plain[0] {
			plain = plain[1:]
		} else {
			text := strings.TrimLeft(line, " ")
			line = strings.TrimSuffix(line, text) + portsMarker + text
		}
		out.WriteString(line)
	}
	if len(plain) > 0 {
		t.Fatalf("the optional ports may only add lines, but they change %q", plain[0])
	}
	return out.String()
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
