package cli

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"unicode"
	"unicode/utf8"

	"golang.org/x/sys/unix"

	"github.com/ringfort/ringfort/tests/harness"
)

// onTerminal runs kvctl on a pseudo-terminal with typed as its input, and returns its exit code and
// what it has sent to the screen.
func onTerminal(t *testing.T, typed string, args ...string) (int, string) {
	t.Helper()
	screen, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	harness.Check(t, err)
	defer screen.Close()
	harness.Check(t, unix.IoctlSetPointerInt(int(screen.Fd()), unix.TIOCSPTLCK, 0))
	number, err := unix.IoctlGetInt(int(screen.Fd()), unix.TIOCGPTN)
	harness.Check(t, err)
	tty, err := os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	harness.Check(t, err)
	modes, err := unix.IoctlGetTermios(int(tty.Fd()), unix.TCGETS)
	harness.Check(t, err)
	modes.Lflag &^= unix.ECHO
	modes.Oflag &^= unix.OPOST
	harness.Check(t, unix.IoctlSetTermios(int(tty.Fd()), unix.TCSETS, modes))
	_, err = io.WriteString(screen, typed)
	harness.Check(t, err)

	cmd := exec.CommandContext(t.Context(), filepath.Join(theCluster.bin, "kvctl"), args...)
	cmd.Env, cmd.Stdin, cmd.Stdout, cmd.Stderr = theCluster.env, tty, tty, tty
	harness.Check(t, errors.Join(cmd.Start(), tty.Close()))
	shown, err := io.ReadAll(screen)
	if !errors.Is(err, syscall.EIO) { // the last process has closed the terminal
		harness.Check(t, err)
	}
	_ = cmd.Wait() // the exit code tells
	return cmd.ProcessState.ExitCode(), string(shown)
}

func TestKC4_DataDoesNotControlTheTerminal(t *testing.T) {
	const key, value = "tty/\x1b[2J\u009b", "\x1b]0;title\a\r\u009b2J\x7f"
	must(t, 0, "put", key, value)
	must(t, 0, "put", "tty/binary", "\x9b2J")
	control := func(r rune) bool { return unicode.IsControl(r) && r != '\n' && r != '\t' }
	for _, args := range [][]string{
		{"get", key}, {"get", key, "-o", "raw"}, {"get", key, "-o", "json"}, {"get", "tty/binary"},
		{"get", key, "tty/binary", "-o", "raw"}, {"put", key, value, "--prev"},
		{"scan", "tty/"}, {"scan", "tty/", "-o", "raw"}, {"scan", "tty/", "-o", "csv"}, {"ls", "tty/", "-o", "raw"},
		{"watch", "tty/", "--prefix", "--initial", "--until", "now", "-o", "raw"},
		{"export", "tty/"}, {"locate", key, "-o", "json"}, {"import", "missing\x1b[2J"},
	} {
		_, shown := onTerminal(t, "", args...)
		if !strings.Contains(shown, "2J") || !utf8.ValidString(shown) || strings.ContainsFunc(shown, control) {
			t.Errorf("%q shows %q", args, shown)
		}
	}
	if got := must(t, 0, "get", key, "-o", "raw"); got.Stdout != value || got.Stderr != "" {
		t.Errorf("a pipe gets %v", got)
	}

	const text = "größe:\r\n\t日本 👩\u200d💻"
	must(t, 0, "put", "tty/text", text)
	if _, shown := onTerminal(t, "", "get", "tty/text"); shown != text+"\n" {
		t.Errorf("text is shown as %q", shown)
	}
	must(t, 0, "delete-range", "tty/", "--yes")
}

func TestTheCommandOfALockKeepsTheTerminal(t *testing.T) {
	code, shown := onTerminal(t, "", "lock", "tty-lock", "--", "sh", "-c", `test -t 1 && test -t 2 && printf '\033[1m'`)
	if code != 0 || !strings.Contains(shown, "\x1b[1m") {
		t.Errorf("exit code %d: %q", code, shown)
	}
}

// A second Ctrl-D would never come, so a command that needs one hangs here.
func TestInputFromATerminalHasAPrompt(t *testing.T) {
	const ctrlD = "\x04"
	for _, c := range []struct {
		args, typed, prompt string
		code                int
	}{
		{"put typed -", "v\n", "type the value", 0},
		{"import -", `{"key":"typed","value":"v"}` + "\n", "type the records", 0},
		{"txn", "del typed\n", "type the transaction", 0},
		{"txn /dev/stdin", "del typed\n", "type the transaction", 0},
		{"txn", "", "type the transaction", 2},
	} {
		code, shown := onTerminal(t, c.typed+ctrlD, strings.Fields(c.args)...)
		if code != c.code || !strings.HasPrefix(shown, c.prompt) || strings.Count(shown, "Ctrl-D") != 1 {
			t.Errorf("%s: exit code %d: %q", c.args, code, shown)
		}
	}
	if r := must(t, 2, "txn"); strings.Contains(r.Stderr, "Ctrl-D") {
		t.Errorf("without a terminal: %v", r)
	}
}
