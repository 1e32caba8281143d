package cli

import (
	"bytes"
	"context"
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ringfort/ringfort/internal/testing/testcert"
	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/tests/harness"
)

// kvnode runs the server in the foreground to its end; it is expected to refuse.
func kvnode(t *testing.T, args ...string) (output string, code int) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), filepath.Join(theCluster.bin, "kvnode"), args...)
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay = &out, &out, time.Second
	err := cmd.Run()
	if exit := (*exec.ExitError)(nil); errors.As(err, &exit) {
		return out.String(), exit.ExitCode()
	}
	if err != nil {
		t.Fatal(err)
	}
	return out.String(), 0
}

// TestBeforeInit: whoever uses a cluster before it is formed, or speaks TLS to nodes that
// do not, is told so.
func TestBeforeInit(t *testing.T) {
	testtier.Require(t, testtier.Gate)
	address := freeAddress(t)
	node := exec.Command(filepath.Join(theCluster.bin, "kvnode"), "--name", "b1", "--data-dir", filepath.Join(t.TempDir(), "data"),
		"--listen", address, "--gossip-listen", freeAddress(t), "--admin-listen", "off")
	var log bytes.Buffer
	node.Stderr = &log
	if err := node.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		_ = node.Process.Signal(syscall.SIGTERM)
		if _ = node.Wait(); !strings.Contains(log.String(), "has not joined a cluster yet; waiting to join one through --join, or for kvctl cluster init") {
			t.Errorf("the node's log does not say what comes next:\n%s", &log)
		}
	}()
	harness.Eventually(t, "the node answers", 20*time.Second, func() bool {
		return kvctl(t.Context(), "node", "status", "--endpoints", address).Code == 0
	})
	cert, _ := testcert.Write(t, "127.0.0.1")
	for _, c := range []struct {
		code int
		want string
		args []string
	}{
		{5, "form the cluster with: kvctl cluster init", []string{"put", "k", "v"}},
		{0, "cluster (none): not formed yet\nhint: form the cluster with: kvctl cluster init", []string{"cluster", "status"}},
		{5, "the nodes do not use TLS", []string{"cluster", "status", "--tls-ca", cert}},
	} {
		r := kvctl(t.Context(), append(c.args, "--endpoints", address)...)
		if r.Code != c.code || !strings.Contains(r.Stdout+r.Stderr, c.want) {
			t.Errorf("want exit code %d and %q: %v", c.code, c.want, r)
		}
	}
}

// What kvnode refuses to do, and says so by exit code.
func TestNodeRefusals(t *testing.T) {
	testtier.Require(t, testtier.Gate)
	free := func() string { return freeAddress(t) }
	busy, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer busy.Close()
	fresh := filepath.Join(t.TempDir(), "d")
	node := func(dir, listen string) []string {
		return []string{"--name", "x", "--data-dir", dir, "--listen", listen, "--gossip-listen", free()}
	}
	for name, c := range map[string]struct {
		args []string
		code int
		want string
	}{
		"unknown flag":   {[]string{"--no-such-flag"}, 2, "no-such-flag"},
		"locked":         {node(filepath.Join(theCluster.dir, "n1", "data"), free()), 3, "in use by another process: stop it first"},
		"address in use": {node(fresh, busy.Addr().String()), 4, "choose another --listen"},
		"gossip in use":  {append(node(fresh, free()), "--gossip-listen", busy.Addr().String()), 4, "choose another --gossip-listen"},
		"one port twice": {append(node(fresh, busy.Addr().String()), "--gossip-listen", busy.Addr().String()), 2, "a separate port"},
		"not loopback":   {node(fresh, "0.0.0.0:0"), 2, "insecure"},
		"not here":       {append(node(fresh, "192.0.2.1:7401"), "--insecure"), 1, "no network interface on this machine has this address: choose another --listen"},
		"admin in use":   {append(node(fresh, free()), "--admin-listen", busy.Addr().String()), 4, "--admin-listen"},
		"open admin":     {append(node(fresh, free()), "--admin-listen", "0.0.0.0:0"), 2, "insecure"},
	} {
		if out, code := kvnode(t, c.args...); code != c.code || !strings.Contains(out, c.want) {
			t.Errorf("%s: exit code %d, want %d:\n%s", name, code, c.code, out)
		}
	}
}

// A graceful stop and a restart of every node, one after the other, keep the
// data and the cluster.
func TestRollingRestart(t *testing.T) {
	testtier.Require(t, testtier.Gate)
	healthy(t)
	must(t, 0, "put", "rolling", "stone")
	for _, name := range []string{"n1", "n2", "n3"} {
		must(t, 0, "local", "restart", name)
		if got := must(t, 0, "get", "rolling", "--timeout", "20s").Stdout; got != "stone\n" {
			t.Fatalf("after the restart of %s: %q", name, got)
		}
	}
	must(t, 0, "local", "up")
	if s := status(t); !s.Healthy || len(s.Nodes) != 3 {
		t.Fatalf("%+v", s)
	}
}

// A node that joins later holds nothing, says so, and takes requests. It stays
// for the tests that come after this one.
func TestJoin(t *testing.T) {
	testtier.Require(t, testtier.Gate)
	byAddress(t)
	up := must(t, 0, "local", "up", "--nodes", "4")
	if !strings.Contains(up.Stdout, "n4") {
		t.Fatalf("%v", up)
	}
	if !strings.Contains(up.Stderr, "HTTP and Redis clients can use any other") {
		t.Errorf("the other nodes' ports are not listed: %v", up)
	}
	must(t, 0, "put", "joined", "yes")
	s := status(t)
	if len(s.Nodes) != 4 || s.Nodes[3].Name != "n4" || s.Nodes[3].Replicas != 0 || s.Nodes[3].Note == "" {
		t.Fatalf("%+v", s.Nodes)
	}
	var last string
	for line := range strings.Lines(up.Stdout) {
		for _, word := range strings.Fields(strings.ReplaceAll(line, ",", " ")) {
			if strings.HasPrefix(word, "127.0.0.1:") && !strings.HasPrefix(line, "etcd") {
				last = word
			}
		}
	}
	if got := must(t, 0, "get", "joined", "--endpoints", last).Stdout; got != "yes\n" {
		t.Fatalf("through n4: %q", got)
	}
}

// A fresh cluster takes the disk space that its data needs, and none for what may come,
// but for the ballast.
func TestAFreshClusterTakesLittleDisk(t *testing.T) {
	testtier.Require(t, testtier.Gate)
	dir := filepath.Join(t.TempDir(), "fresh")
	t.Cleanup(func() {
		if down := kvctl(context.Background(), "local", "down", "--dir", dir, "--wipe"); down.Code != 0 {
			t.Error(down)
		}
	})
	must(t, 0, "local", "up", "--dir", dir, "--nodes", "3", "--first-port", "28151", "--", "--ballast-size", "off")
	must(t, 0, "import", records(t, "few", 4000))
	out, err := exec.CommandContext(t.Context(), "du", "-sm", dir).Output()
	if err != nil {
		t.Fatal(err)
	}
	taken, _, _ := strings.Cut(string(out), "\t")
	if mib, err := strconv.Atoi(taken); err != nil || mib < 1 || mib >= 100 {
		t.Errorf("a fresh cluster takes %s MiB of disk: %v", taken, err)
	}
}

// A store that a newer Pebble has raised is for the build that wrote it.
func TestAStoreOfANewerBuildIsRefused(t *testing.T) {
	testtier.Require(t, testtier.Gate)
	dir := t.TempDir()
	data, said := filepath.Join(dir, "data"), filepath.Join(dir, "log")
	args := []string{"--name", "x", "--data-dir", data, "--listen", "127.0.0.1:0", "--gossip-listen", "127.0.0.1:0", "--ballast-size", "off"}
	log, err := os.Create(said)
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	cmd := exec.CommandContext(t.Context(), filepath.Join(theCluster.bin, "kvnode"), args...)
	cmd.Stderr = log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	harness.Eventually(t, "the node has started", 20*time.Second, func() bool {
		lines, err := os.ReadFile(said)
		return err == nil && bytes.Contains(lines, []byte("node started"))
	})
	if err := errors.Join(cmd.Process.Signal(syscall.SIGTERM), cmd.Wait()); err != nil {
		t.Fatal(err)
	}
	markers, err := filepath.Glob(filepath.Join(data, "store", "state", "marker.format-version.*"))
	if err != nil || len(markers) != 1 {
		t.Fatalf("Pebble's format is in %q: %v", markers, err)
	}
	if err := os.Rename(markers[0], strings.TrimSuffix(markers[0], filepath.Ext(markers[0]))+".999"); err != nil {
		t.Fatal(err)
	}
	if out, code := kvnode(t, args...); code != 5 || !strings.Contains(out, "run the version that wrote it, or a newer one") {
		t.Errorf("exit code %d, want 5:\n%s", code, out)
	}
}
