package cli

import (
	"context"
	"io"
	"net"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdtest"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/config"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
)

func TestTheDefaultEndpointIsNotUsedSilentlyAfterLocalDown(t *testing.T) {
	const stopped = "the local cluster at 127.0.0.1:9001 was stopped"
	path := filepath.Join(t.TempDir(), "config.json")
	upAndDown := func(endpoint string) {
		err := config.Update(path, func(file *config.File) bool {
			file.SetLocal("/cluster", "", []string{endpoint})
			return file.DropLocal("/cluster", false, func(string) bool { return false })
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	// Every connection goes to address, so that the test never touches the real default endpoint.
	run := func(address string, args ...string) (int, string) {
		var stderr strings.Builder
		code := Run(t.Context(), System{
			Args: args, Stdout: io.Discard, Stderr: &stderr,
			Getenv: func(name string) string { return map[string]string{config.EnvConfig: path}[name] },
			Dial: func(ctx context.Context, _ string) (net.Conn, error) {
				return new(net.Dialer).DialContext(ctx, "tcp", address)
			},
		})
		return code, stderr.String()
	}
	other := cmdtest.ServeAdmin(t, cmdtest.Member{Cluster: "c0ffee"})

	upAndDown("127.0.0.1:9001")
	if code, said := run(other, "version"); code != exit.OK || !strings.HasPrefix(said, "warning: "+stopped) {
		t.Errorf("with another cluster: exit code %d: %s", code, said)
	}
	if _, said := run(other, "version", "--endpoints", config.DefaultEndpoint); said != "" {
		t.Errorf("with named endpoints: %s", said)
	}
	code, said := run(refusingAddress(t), "get", "a", "-o", "json")
	if code != exit.Unavailable || !strings.HasPrefix(said, "{") || !strings.Contains(said, `"hint":"`+stopped) {
		t.Errorf("without a cluster: exit code %d: %s", code, said)
	}

	upAndDown(config.DefaultEndpoint)
	if _, said := run(other, "version"); said != "" {
		t.Errorf("after a cluster with the default ports: %s", said)
	}
}

// refusingAddress returns the client end of a connection, where no other process can come to listen.
func refusingAddress(t *testing.T) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	conn, err := net.DialTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}, listener.Addr().(*net.TCPAddr))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return conn.LocalAddr().String()
}
