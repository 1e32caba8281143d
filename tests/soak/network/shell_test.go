//go:build linux

package network

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/ringfort/ringfort/tests/harness"
)

// standIns replace the commands that need real machines. Each machine is a directory, and each account is root.
const standIns = `set -euo pipefail
sudo() {
	if [ "$1" = -u ]; then
		[ "$2" = ringfort ]
		shift 2
	fi
	"$@"
}
chown() { command chown "${@/#ringfort:/root:}"; }
scp() {
	local target=${*: -1}
	[[ $target = *: ]]
	cp "${@:1:$#-1}" "$MACHINES/${target%:}/home"
}
apt() {
	case "$*" in
	'install -y haproxy') mkdir -p /etc/haproxy ;;
	'install -y ./'*.deb) [ -f "$3" ]; mkdir -p /etc/ringfort /var/lib/ringfort ;;
	*) echo "the test has no stand-in for apt $*" >&2; return 1 ;;
	esac
}
systemctl() { echo "systemctl $*"; }
`

// shell is a user's terminal on one machine.
type shell struct {
	c    *cluster
	root string // stands for the machine's root directory
	host *host  // nil for machines at the bridge
	// variables has the commands that have set the shell's variables so far.
	variables string
}

func (c *cluster) newShell(name string, h *host) *shell {
	s := &shell{c: c, root: filepath.Join(c.dir, name), host: h}
	harness.Check(c.t, os.MkdirAll(s.home(), 0o755))
	return s
}

func (s *shell) home() string { return filepath.Join(s.root, "home") }

// localPaths moves the paths of the manual into the machine's directory.
func (s *shell) localPaths(text string) string {
	return strings.NewReplacer("/etc/", s.root+"/etc/", "/var/", s.root+"/var/").Replace(text)
}

// step returns the commands of one of the page's steps.
func (c *cluster) step(name string) string {
	commands, ok := c.page.steps[name]
	if !ok {
		c.t.Fatalf("%s has no <!-- step: %s -->", zonesPage, name)
	}
	c.followed[name] = true
	return commands
}

// follow runs one of the page's steps, and returns its standard output.
func (s *shell) follow(step string) string {
	s.c.t.Helper()
	return s.run(s.c.step(step))
}

// run runs commands that have the addresses and paths of the page.
func (s *shell) run(commands string) string {
	s.c.t.Helper()
	ctx, cancel := context.WithTimeout(s.c.t.Context(), 2*stepTimeout)
	defer cancel()
	script := s.localPaths(s.c.localAddresses(standIns + s.variables + commands))
	args := []string{"bash", "-c", script}
	if s.host != nil {
		args = s.host.command(args...).Args
	}
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.WaitDelay = stepTimeout // A child of a killed shell may keep its output open.
	cmd.Dir = s.home()
	cmd.Env = []string{"HOME=" + s.home(), "MACHINES=" + s.c.dir, "PATH=" + s.c.programs + ":" + os.Getenv("PATH")}
	output := run(s.c.t, cmd)
	for line := range strings.Lines(commands) {
		if strings.HasPrefix(line, "export ") {
			s.variables += line
		}
	}
	return output
}

// followWithSystemctl runs a step that must end with the given request to systemd. The caller carries
// that request out.
func (s *shell) followWithSystemctl(step, request string) {
	s.c.t.Helper()
	output := s.follow(step)
	if !strings.HasSuffix(output, "systemctl "+request+"\n") {
		s.c.t.Fatalf("the step %s does not end with systemctl %s:\n%s", step, request, output)
	}
}

func (c *cluster) localAddresses(text string) string {
	return strings.ReplaceAll(text, pageSubnet, c.lan.prefix)
}
