package upgrade

import (
	"bufio"
	"context"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/collectionclient"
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
