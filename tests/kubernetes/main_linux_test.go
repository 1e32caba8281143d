package kubernetes

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/tests/harness"
)

var enabled = flag.Bool("kubernetes.run", false, "run the tests that need root, Helm and a Kubernetes control plane")

// envInside is set for the copy of the test that runs in the namespaces.
const envInside = "RINGFORT_TEST_IN_NAMESPACES"

// gateway is the test's own address in the pods' network, where it serves DNS and S3.
const gateway = "10.244.0.1"

const setUpNamespaces = `
ip link set lo up
ip link add name pods address 02:00:00:00:00:01 type bridge
ip address add ` + gateway + `/16 dev pods
ip link set pods up
mount -t tmpfs tmpfs /run
exec "$@"`

func TestMain(m *testing.M) {
	flag.Parse()
	if !*enabled || os.Getenv(envInside) != "" {
		os.Exit(harness.Main(m))
	}
	if err := runInNamespaces(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func runInNamespaces() error {
	for _, program := range strings.Fields("helm kubectl kube-apiserver kube-controller-manager kube-scheduler weed ip unshare chroot") {
		if _, err := exec.LookPath(program); err != nil {
			return fmt.Errorf("%w; docs/operate/kubernetes.md lists the packages to install", err)
		}
	}
	for _, release := range upgradedReleases() { // Their modules cannot be downloaded inside the namespaces.
		if _, err := release.Programs(); err != nil {
			return err
		}
	}
	dir, err := os.MkdirTemp("", "ringfort-kubernetes-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir) // The mounts below it end with their namespace.
	args := []string{"--net", "--mount", "--pid", "--mount-proc", "--kill-child", "sh", "-ec", setUpNamespaces, "sh"}
	cmd := exec.Command("unshare", append(args, os.Args...)...)
	cmd.Env = append(os.Environ(), envInside+"=1", "TMPDIR="+dir, "NO_PROXY=*")
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	harness.EndWithParent(cmd)
	return cmd.Run()
}

func needKubernetes(t *testing.T) {
	if !*enabled {
		t.Skip("make kubernetes runs this test")
	}
}
