package cli

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ringfort/ringfort/internal/testing/testcert"
	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/tests/harness"
)

// secureNode is a kvnode that speaks TLS.
type secureNode struct {
	t       *testing.T
	flags   []string
	log     string // file of its latest life
	process *exec.Cmd
}

func (n *secureNode) start(cert, key, authorities string) {
	n.t.Helper()
	out, err := os.Create(n.log)
	if err != nil {
		n.t.Fatal(err)
	}
	defer out.Close()
	n.process = exec.Command(filepath.Join(theCluster.bin, "kvnode"), append(n.flags, "--tls-cert", cert, "--tls-key", key, "--tls-ca", authorities)...)
	n.process.Stdout, n.process.Stderr = out, out
	if err := n.process.Start(); err != nil {
		n.t.Fatal(err)
	}
}

func (n *secureNode) stop() {
	n.t.Helper()
	_ = n.process.Process.Signal(syscall.SIGTERM)
	if err := n.process.Wait(); err != nil {
		n.t.Errorf("%v\n%s", err, n.said())
	}
}

func (n *secureNode) said() string {
	n.t.Helper()
	text, err := os.ReadFile(n.log)
	if err != nil {
		n.t.Fatal(err)
	}
	return string(text)
}

// A node that knows the wrong authorities, or shows a certificate that others refuse, is
// seen when it is restarted, with the reason: in a rolling restart the next one would
// otherwise follow.
func TestCertificatesThatKeepNodesApartAreSeen(t *testing.T) {
	testtier.Require(t, testtier.Gate)
	cert, key := testcert.Write(t, "127.0.0.1")
	other, otherKey := testcert.Write(t, "127.0.0.1")
	var nodes []*secureNode
	var addresses []string
	for i := range 3 {
		addresses = append(addresses, freeAddress(t))
		n := &secureNode{t: t, log: filepath.Join(t.TempDir(), "log"), flags: []string{"--name", fmt.Sprint("t", i+1), "--data-dir", filepath.Join(t.TempDir(), "data"),
			"--listen", addresses[i], "--gossip-listen", freeAddress(t), "--admin-listen", "off", "--join", addresses[0]}}
		n.start(cert, key, cert)
		defer n.stop()
		nodes = append(nodes, n)
	}
	ask := func(of int, args ...string) harness.Result {
		return kvctl(t.Context(), append(args, "--endpoints", addresses[of], "--tls-ca", cert)...)
	}
	harness.Eventually(t, "a cluster", time.Minute, func() bool { return ask(0, "cluster", "init").Code == 0 })
	harness.Eventually(t, "it is healthy", time.Minute, func() bool { return ask(0, "cluster", "status", "--check").Code == 0 })

	const refused = "x509: certificate signed by unknown authority"
	nodes[2].stop()
	nodes[2].start(cert, key, other)
	harness.Eventually(t, "it is there again", time.Minute, func() bool { return ask(2, "node", "status").Code == 0 })
	r := ask(0, "cluster", "status", "--check")
	if r.Code != 9 {
		t.Errorf("a node that can dial nobody: %v", r)
	}
	harness.Eventually(t, "it has tried", time.Minute, func() bool {
		r = ask(0, "cluster", "status")
		return !strings.Contains(r.Stdout, "has not connected")
	})
	r.Wants(t, "^cluster .*: t3 cannot connect to t1 and t2: .*"+refused, "^hint: the CA file of t3 .*--tls-ca.* must contain .* do not restart other nodes")
	ask(2, "cluster", "status").Wants(t, "^cluster .*: t3 cannot connect to t1 and t2: .*"+refused, "^t1 .* reachable ")

	harness.Eventually(t, "its log says so", time.Minute, func() bool {
		return regexp.MustCompile("no stream to peer.*" + refused).MatchString(nodes[2].said())
	})
	ask(2, "node", "status").Wants(t, "^connected +to 0 of 2 other nodes$", "^not to +t1: .*"+refused)
	nodes[2].stop()
	nodes[2].start(other, otherKey, cert)
	harness.Eventually(t, "others refuse it", time.Minute, func() bool {
		r = ask(0, "cluster", "status")
		return strings.Contains(r.Stdout, refused)
	})
	r.Wants(t, "^cluster .*: t3 is not reachable", "^t3 .* does not answer: .*"+refused, "^hint: the CA file of the queried node .*--tls-ca.* must contain")
}
