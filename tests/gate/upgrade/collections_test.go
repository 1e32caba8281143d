package upgrade

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/collectionclient"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/tests/harness"
)

func (u *upgrade) push() error {
	_, err := collectionclient.Run(u.t.Context(), u.Client(), "jobs", collection.NewCommand("rpush", []byte("a"), []byte("b")))
	return err
}

func (u *upgrade) wantNoCollections() {
	u.t.Helper()
	if err := u.push(); err == nil || !strings.Contains(err.Error(), "finish the upgrade") {
		u.t.Errorf("a push before the upgrade is finished returns %v", err)
	}
}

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

// olderKvctlCopiesEverything checks that a release with collections and databases can still export and
// back up the cluster, and can read the backups of today's kvctl.
func (u *upgrade) olderKvctlCopiesEverything() {
	dir := u.t.TempDir()
	u.Must(0, "put", "elsewhere", "v", "--database", "1")
	u.olderKvctl("export").Wants(u.t, `"key":"queue","list"`, `"db":1,"key":"elsewhere"`)
	u.Must(0, "backup", "create", "--to", dir)
	for _, line := range []string{"backup restore --prefix queue --from ", "backup create --to "} {
		if r := u.olderKvctl(line + dir); r.Code != 0 {
			u.t.Error(r)
		}
	}
	u.Must(0, "backup", "verify", "--read", "--from", dir)
}

// olderCommand is a run of the kvctl of the release, and thereby of its Go client.
func (u *upgrade) olderCommand(args ...string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(u.t.Context(), stepTimeout)
	u.t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, filepath.Join(filepath.Dir(u.older), "kvctl"), append(args, "--endpoints", u.Node("n1").Address)...)
	cmd.Env = []string{"HOME=" + u.t.TempDir()}
	return cmd
}

func (u *upgrade) olderKvctl(line string) harness.Result {
	cmd := u.olderCommand(strings.Fields(line)...)
	return harness.Start(cmd, cmd.Env).Wait()
}

// pushEndsOlderBackups creates the list while an older kvctl is recording all changes.
func (u *upgrade) pushEndsOlderBackups() {
	cmd := u.olderCommand("backup", "follow", "--to", u.t.TempDir())
	stderr, err := cmd.StderrPipe()
	harness.Check(u.t, err)
	harness.Check(u.t, cmd.Start())
	var said string
	for lines := bufio.NewScanner(stderr); lines.Scan(); said += lines.Text() + "\n" {
		if strings.HasSuffix(lines.Text(), "from now on") { // its first backup is complete
			harness.Check(u.t, u.push())
		}
	}
	if err := cmd.Wait(); cmd.ProcessState.ExitCode() <= 0 || !strings.Contains(said, "Redis list") {
		u.t.Fatalf("backup follow ended with %v:\n%s", err, said)
	}
	if r := u.olderKvctl("backup create --to " + u.t.TempDir()); r.Code <= 0 || !strings.Contains(r.Stderr, "use a newer kvctl") {
		u.t.Error(r)
	}
}

// olderKvctlMeetsCollection checks that whatever needs values fails at once, and that the rest works.
func (u *upgrade) olderKvctlMeetsCollection(level int) {
	t := u.t
	token := regexp.MustCompile(`token: (\S+)`).FindStringSubmatch(u.Must(0, "scan", "jobs", "--report").Stderr)[1]
	watch := "watch jobs --limit 1 --token " + token
	refused := []string{"get jobs", "add jobs 1", "scan jobs", "export jobs", watch}
	if level > 1 { // the first release has no backups
		u.pushEndsOlderBackups()
	} else {
		harness.Check(t, u.push())
	}
	u.agree("a list was created")
	u.Kvctl("scan", "jobs").Wants(t, `jobs\t\(list\)\telements: 2`)
	u.Kvctl(strings.Fields(watch)...).Wants(t, "collection\tjobs\tlist")
	u.Must(4, "get", "jobs")
	u.Must(4, "scan", "jobs", "-o", "csv")

	for _, line := range refused {
		r := u.olderKvctl(line)
		printed, _, _ := strings.Cut(r.Stdout, `{"export ended early"`)
		if r.Code <= 0 || !strings.Contains(r.Stderr, "Redis list") || strings.Contains(r.Stderr, "unknown") || strings.Contains(printed, "jobs") {
			t.Errorf("%s: %v", line, r)
		}
	}
	u.olderKvctl("scan jobs --keys-only").Wants(t, "jobs")
	u.olderKvctl(watch+" --keys-only").Wants(t, "put\tjobs")
	u.olderKvctl("count jobs").Wants(t, "1")
	if r := u.olderKvctl("delete-range jobs --yes"); r.Code != 0 {
		t.Error(r)
	}
	u.olderKvctl("count jobs").Wants(t, "0")
}

// olderKvctlMeetsDatabase checks that whatever copies the cluster fails, and that the rest sees database 0.
func (u *upgrade) olderKvctlMeetsDatabase(level int) {
	t, dir := u.t, u.t.TempDir()
	refused := []string{"export"}
	if level > 1 {
		if r := u.olderKvctl("backup create --to " + dir); r.Code != 0 {
			t.Fatal(r)
		}
		refused = append(refused, "backup create --to "+t.TempDir(), "backup verify --from "+dir,
			"backup restore --from "+dir, "backup prune --keep 1d --from "+dir)
	}
	u.Must(0, "put", "elsewhere", "v", "--database", "1")
	u.Must(0, "backup", "create", "--to", dir)
	before := u.Must(0, "backup", "list", "--from", dir).Stdout
	for _, line := range refused {
		if r := u.olderKvctl(line); r.Code <= 0 || !strings.Contains(r.Stderr, "use a newer") {
			t.Errorf("%s: exit code %d: %s", line, r.Code, r.Stderr)
		}
	}
	if after := u.Must(0, "backup", "list", "--from", dir).Stdout; after != before {
		t.Errorf("the location had\n%sand now has\n%s", before, after)
	}
	if r := u.olderKvctl("scan"); r.Code != 0 || strings.Contains(r.Stdout, "elsewhere") {
		t.Errorf("a scan failed or left database 0: %s", r.Stderr)
	}
	u.Must(0, "del", "elsewhere", "--database", "1")
	if r := u.olderKvctl("export"); r.Code != 0 {
		t.Errorf("an export with only database 0: %s", r.Stderr)
	}
}
