package testbed

import (
	"crypto/rand"
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/ringfort/ringfort/tests/harness"
)

// DurableRedis is a redis-server on a TCP port that syncs every write before it replies.
type DurableRedis struct {
	Address string

	t         *testing.T
	dir, port string
	cmd       *exec.Cmd
	client    *redis.Client
}

// StartDurableRedis starts an empty primary.
func StartDurableRedis(t *testing.T) *DurableRedis {
	t.Helper()
	free, err := net.Listen("tcp", "127.0.0.1:0")
	harness.Check(t, err)
	harness.Check(t, free.Close())
	r := &DurableRedis{Address: free.Addr().String(), t: t, dir: t.TempDir()}
	_, r.port, _ = strings.Cut(r.Address, ":")
	r.client = redis.NewClient(&redis.Options{Addr: r.Address, ReadTimeout: timeout})
	t.Cleanup(func() {
		_ = r.client.Close()
		r.kill()
	})
	r.Restart()
	return r
}

func (r *DurableRedis) kill() {
	if r.cmd != nil && r.cmd.Process != nil {
		_ = r.cmd.Process.Kill()
		_ = r.cmd.Wait()
	}
}

// Restart replaces the process with a new one on the same files.
func (r *DurableRedis) Restart() {
	r.kill()
	r.cmd = exec.Command(Program(r.t, "redis-server"), "--bind", "127.0.0.1", "--port", r.port, "--dir", r.dir,
		"--save", "", "--appendonly", "yes", "--appendfsync", "always", "--repl-diskless-sync-delay", "0")
	harness.EndWithParent(r.cmd)
	harness.Check(r.t, r.cmd.Start())
	r.awaitInfo("\nloading:0")
}

// Signal sends a signal to the process.
func (r *DurableRedis) Signal(signal os.Signal) { harness.Check(r.t, r.cmd.Process.Signal(signal)) }

// Follow makes the server a replica, and waits until it has the primary's data.
func (r *DurableRedis) Follow(primary *DurableRedis) {
	harness.Check(r.t, r.client.Do(r.t.Context(), "REPLICAOF", "127.0.0.1", primary.port).Err())
	r.awaitInfo("master_link_status:up")
	r.awaitInfo("aof_rewrite_in_progress:0")

	// After a full synchronization, the primary can hold back new writes for another second.
	ctx, probe := r.t.Context(), rand.Text()
	harness.Check(r.t, primary.client.Set(ctx, "replication-probe", probe, 0).Err())
	harness.Eventually(r.t, "the replica receives writes", timeout, func() bool { return r.client.Get(ctx, "replication-probe").Val() == probe })
}

// Promote ends replication and makes the server a primary.
func (r *DurableRedis) Promote() {
	harness.Check(r.t, r.client.Do(r.t.Context(), "REPLICAOF", "NO", "ONE").Err())
}

func (r *DurableRedis) awaitInfo(field string) {
	harness.Eventually(r.t, "redis-server reports "+field, timeout, func() bool {
		return strings.Contains(r.client.Info(r.t.Context()).Val(), field)
	})
}
