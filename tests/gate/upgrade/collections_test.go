package upgrade

import (
	"bytes"
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/collectionclient"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/tests/harness"
)

// workOnQueue passes numbered jobs through a list until stop is closed. They are too large for the
// request table, so the replicas of both builds must store the replies alike.
func workOnQueue(ctx context.Context, c *client.Client, stop <-chan struct{}) error {
	const backlog = 10
	job := func(n int) []byte { return fmt.Appendf(nil, "%-6000d", n) }
	run := func(name string, args ...[]byte) (collection.Reply, error) {
		ctx, cancel := context.WithTimeout(ctx, stepTimeout)
		defer cancel()
		return collectionclient.Run(ctx, c, "queue", collection.NewCommand(name, args...))
	}
	for n := 0; ; n++ {
		if _, err := run("rpush", job(n)); err != nil {
			return fmt.Errorf("push job %d: %w", n, err)
		}
		if n < backlog {
			continue
		}
		reply, err := run("lpop")
		if err != nil {
			return fmt.Errorf("pop job %d: %w", n-backlog, err)
		}
		if !bytes.Equal(reply.Text, job(n-backlog)) {
			return fmt.Errorf("popped %.10q, want job %d", reply.Text, n-backlog)
		}
		select {
		case <-stop:
			return nil
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// olderKvctlCopiesEverything checks that the release can still export and back up the cluster, and can
// read the backups of today's kvctl.
func (u *upgrade) olderKvctlCopiesEverything() {
	dir := u.t.TempDir()
	u.Must(0, "put", "elsewhere", "v", "--database", "1")
	u.olderKvctl("export").Wants(u.t, `"key":"queue","list"`, `"db":1,"key":"elsewhere"`)
	u.Must(0, "backup", "create", "--to", dir)
	for _, line := range []string{"backup restore --prefix queue --overwrite --from ", "backup create --to "} {
		if r := u.olderKvctl(line + dir); r.Code != 0 {
			u.t.Error(r)
		}
	}
	u.Must(0, "backup", "verify", "--read", "--from", dir)
}

// olderKvctl runs the kvctl of the release, and thereby its Go client.
func (u *upgrade) olderKvctl(line string) harness.Result {
	ctx, cancel := context.WithTimeout(u.t.Context(), stepTimeout)
	defer cancel()
	args := append(strings.Fields(line), "--endpoints", u.Node("n1").Address)
	cmd := exec.CommandContext(ctx, filepath.Join(filepath.Dir(u.older), "kvctl"), args...)
	return harness.Start(cmd, []string{"HOME=" + u.t.TempDir()}).Wait()
}
