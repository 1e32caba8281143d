package testbed

import (
	"net"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/ringfort/ringfort/tests/harness"
)

// StartRedis starts a redis-server that persists nothing. It listens on a Unix
// socket, whose path is returned, so no other process can take its address or be mistaken for it.
func StartRedis(t *testing.T) (socket string) {
	t.Helper()
	dir := t.TempDir()
	socket = filepath.Join(dir, "socket")
	cmd := exec.Command(Program(t, "redis-server"), "--port", "0", "--unixsocket", socket, "--dir", dir, "--save", "")
	harness.EndWithParent(cmd)
	server := harness.Start(cmd, nil)
	t.Cleanup(func() {
		if cmd.Process != nil {
			_ = cmd.Process.Kill()
		}
		if result := server.Wait(); t.Failed() && cmd.ProcessState != nil && cmd.ProcessState.Exited() {
			t.Log(result)
		}
	})
	harness.Eventually(t, "redis-server listens", timeout, func() bool {
		conn, err := net.Dial("unix", socket)
		return err == nil && conn.Close() == nil
	})
	return socket
}
