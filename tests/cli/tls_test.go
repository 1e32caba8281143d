package cli

import (
	"bufio"
	"bytes"
	"encoding/json"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ringfort/ringfort/internal/testing/testcert"
	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/tests/harness"
)

// A cluster whose node speaks TLS is formed and used by kvctl, which says what is
// missing where it was not told of TLS, or of other authorities.
func TestTLS(t *testing.T) {
	testtier.Require(t, testtier.Gate)
	cert, key := testcert.Write(t, "127.0.0.1")
	other, _ := testcert.Write(t, "127.0.0.1")
	address := freeAddress(t)
	var out bytes.Buffer
	node := exec.Command(filepath.Join(theCluster.bin, "kvnode"), "--name", "t1", "--data-dir", filepath.Join(t.TempDir(), "data"),
		"--listen", address, "--gossip-listen", freeAddress(t), "--admin-listen", "off", "--tls-cert", cert, "--tls-key", key, "--tls-ca", cert)
	node.Stdout, node.Stderr = &out, &out
	if err := node.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		_ = node.Process.Signal(syscall.SIGTERM)
		if err := node.Wait(); err != nil || t.Failed() {
			t.Errorf("the node ended: %v\n%s", err, out.String())
		}
	}()
	config := filepath.Join(t.TempDir(), "contexts.json")
	harness.Eventually(t, "the node answers", 20*time.Second, func() bool {
		return kvctl(t.Context(), "node", "status", "--endpoints", address, "--tls-ca", cert).Code == 0
	})
	must(t, 0, "cluster", "init", "--replication-factor", "1", "--endpoints", address, "--tls-ca", cert)

	raw, err := json.Marshal(map[string]any{"format": 1, "current": "secure", "contexts": map[string]any{
		"secure": map[string]any{"endpoints": []string{address}, "tls_ca": cert},
	}})
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(config, raw, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		code int
		want string
		env  string
		args []string
	}{
		{0, "OK", "RINGFORT_TLS_CA=" + cert, []string{"put", "k", "v", "--endpoints", address}},
		{0, "v", "RINGFORT_CONFIG=" + config, []string{"get", "k"}},
		{0, "healthy", "RINGFORT_CONFIG=" + config, []string{"cluster", "status"}},
		{0, "equal", "RINGFORT_CONFIG=" + config, []string{"cluster", "verify"}},
		{5, "pass their CA with --tls-ca", "", []string{"cluster", "status", "--endpoints", address}},
		{5, "pass their CA with --tls-ca", "", []string{"get", "k", "--endpoints", address, "--timeout", "1s"}},
		{5, "certificate", "RINGFORT_TLS_CA=" + other, []string{"cluster", "status", "--endpoints", address}},
		{2, "contains no PEM certificate", "RINGFORT_TLS_CA=" + key, []string{"get", "k", "--endpoints", address}},
	} {
		cmd := exec.CommandContext(t.Context(), filepath.Join(theCluster.bin, "kvctl"), c.args...)
		beside := running(cmd, c.env)
		if r := beside.Wait(); r.Code != c.code || !strings.Contains(r.Stdout+r.Stderr, c.want) {
			t.Errorf("%s: want exit code %d and %q: %v", c.env, c.code, c.want, r)
		}
	}
}

// A certificate that others will refuse is found before the node runs, and in its log
// when it does.
func TestACertificateForAnotherAddressIsFound(t *testing.T) {
	testtier.Require(t, testtier.Gate)
	cert, key := testcert.Write(t, "127.0.0.9")
	kvnode := func(words ...string) *exec.Cmd {
		return exec.CommandContext(t.Context(), filepath.Join(theCluster.bin, "kvnode"), append(words, "--name", "t1",
			"--data-dir", filepath.Join(t.TempDir(), "data"), "--listen", freeAddress(t), "--gossip-listen", freeAddress(t),
			"--admin-listen", "off", "--tls-cert", cert, "--tls-key", key)...)
	}
	const found = "valid for 127.0.0.9, not 127.0.0.1"
	check := kvnode("config", "check")
	if out, err := check.CombinedOutput(); check.ProcessState.ExitCode() != 2 || !strings.Contains(string(out), found) {
		t.Errorf("config check: %v\n%s", err, out)
	}
	node := kvnode()
	said, err := node.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := node.Start(); err != nil {
		t.Fatal(err)
	}
	warned := false
	for lines := bufio.NewScanner(said); lines.Scan() && !strings.Contains(lines.Text(), "node started"); {
		warned = warned || strings.Contains(lines.Text(), found)
	}
	if !warned {
		t.Error("the log does not say it")
	}
	_ = node.Process.Signal(syscall.SIGTERM)
	if _, err := io.Copy(io.Discard, said); err != nil {
		t.Error(err)
	}
	if err := node.Wait(); err != nil {
		t.Errorf("the node ended: %v", err)
	}
}
