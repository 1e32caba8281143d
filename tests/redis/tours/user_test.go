package tours

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/cluster/local"
	"github.com/ringfort/ringfort/tests/harness"
	"github.com/ringfort/ringfort/tests/redis/internal/testbed"
)

const patience = time.Minute

// kvctlScript is bin/kvctl. It keeps the cluster away from the default ports.
const kvctlScript = `#!/bin/sh
[ "$1 $2" != "local up" ] || set -- "$@" --first-port %d
exec '%s' "$@"
`

// shellFunctions skip the build, and turn an HTTP error into an exit code.
const shellFunctions = `
make() { command make --old-file build "$@"; }
curl() { command curl --fail-with-body "$@"; }
`

// expectedCodes are the exit codes other than 0 that the pages announce.
var expectedCodes = map[string]int{"kvctl put lock you --if-absent --ttl 30s": 13}

var (
	defaultPort = regexp.MustCompile(`(:|-p )7\d\d\d\b`)
	// keyRead matches a read of one key with curl or redis-cli.
	keyRead = regexp.MustCompile(`^(?:redis-cli .* GET |curl http\S+/v1/kv/)(\S+)$`)
	// repeatable matches the commands whose output depends on the moment, and which can safely run again.
	repeatable = regexp.MustCompile(`kvctl cluster (status|events)$| --explain$`)
	// portClients are the beginnings of steps that know only one node.
	portClients = []string{"curl ", "redis-cli ", "http://"}
)

// user has a clone with built programs, and a shell in it.
type user struct {
	t       *testing.T
	clone   string
	prelude string // the state of the shell
}

func newUser(t *testing.T, firstPort int) *user {
	for _, program := range []string{"make", "curl", "redis-cli", "etcdctl"} {
		testbed.Program(t, program)
	}
	u := &user{t: t, clone: t.TempDir(), prelude: shellFunctions}
	for name, text := range map[string]string{
		"Makefile":             readFile(t, "Makefile"),
		"tests/suites.mk":      readFile(t, "tests/suites.mk"),
		"deploy/sample.ndjson": readFile(t, "deploy/sample.ndjson"),
		"bin/kvctl":            fmt.Sprintf(kvctlScript, firstPort, harness.Program(t, "kvctl")),
	} {
		path := filepath.Join(u.clone, name)
		harness.Check(t, os.MkdirAll(filepath.Dir(path), 0o755))
		harness.Check(t, os.WriteFile(path, []byte(text), 0o755))
	}
	t.Cleanup(func() { u.must("make cluster-down WIPE=1") })
	return u
}

// follow runs the steps. When a node has been killed, every earlier step with a port must still work.
func (u *user) follow(steps []step) {
	var withPorts []string
	var watch func(change step)
	killed := false
	for _, s := range steps {
		u.t.Log(s.command)
		switch {
		case s.command == "make test":
		case strings.HasPrefix(s.command, "export "):
			u.prelude += s.command + "\n"
		case strings.HasPrefix(s.command, "kvctl watch "):
			watch = u.startWatch(s.command)
		case slices.ContainsFunc(portClients, func(client string) bool { return strings.HasPrefix(s.command, client) }):
			harness.Check(u.t, u.usePort(s.command))
			if s.prints != "" {
				harness.Check(u.t, s.compare(u.must(s.command)))
			}
			withPorts = append(withPorts, s.command)
		case watch != nil:
			u.must(s.command)
			watch(s)
			watch = nil
		case repeatable.MatchString(s.command):
			u.awaitOutput(s, func() string { return u.output(s.command) })
		default:
			harness.Check(u.t, s.compare(u.output(s.command)))
		}
		if strings.Contains(s.command, "local kill") {
			killed = true
			u.repeat(withPorts)
		}
	}
	if !killed {
		u.t.Error("the tour kills no node")
	}
}

// awaitOutput waits until the output is what the manual shows for the step.
func (u *user) awaitOutput(s step, output func() string) {
	var mismatch error
	defer func() {
		if mismatch != nil {
			u.t.Log(mismatch)
		}
	}()
	harness.Eventually(u.t, "the output after "+s.command+" is as shown", patience, func() bool {
		mismatch = s.compare(output())
		return mismatch == nil
	})
}

func (u *user) repeat(commands []string) {
	for _, client := range portClients {
		if !slices.ContainsFunc(commands, func(command string) bool { return strings.HasPrefix(command, client) }) {
			u.t.Errorf("no step before the kill begins with %q", client)
		}
	}
	for _, command := range commands {
		// A Redis Cluster client is sent to the dead leader until there is a new one.
		harness.Eventually(u.t, command+" works without the killed node", patience, func() bool { return u.usePort(command) == nil })
	}
}

// usePort checks the output too, because redis-cli exits with 0 after an error from the node.
func (u *user) usePort(command string) error {
	want := ""
	if match := keyRead.FindStringSubmatch(command); match != nil {
		want = strings.TrimSpace(u.must("bin/kvctl get " + match[1]))
	} else if strings.HasPrefix(command, "http://") {
		command, want = "curl "+command, "<title>"
	}
	if r := u.run(command); r.Code != 0 || !strings.Contains(r.Stdout, want) {
		return fmt.Errorf("want %q: %v", want, r)
	}
	return nil
}

// startWatch returns when the watch is established. The result waits until the watch has printed what
// is shown after the step that changes the key, and stops it.
func (u *user) startWatch(command string) func(change step) {
	ctx, cancel := context.WithCancel(u.t.Context())
	running := u.start(ctx, "exec "+command+" >watch.out 2>&1")
	output := func() string {
		text, _ := os.ReadFile(filepath.Join(u.clone, "watch.out")) // it may not exist yet
		return string(text)
	}
	harness.Eventually(u.t, "the watch is established", patience, func() bool { return strings.Contains(output(), "watching; token") })
	return func(change step) {
		if change.prints == "" {
			u.t.Errorf("the page does not show what the watch prints after %s", change.command)
		}
		u.awaitOutput(change, output)
		cancel()
		running.Wait()
	}
}

func (u *user) must(command string) string {
	u.t.Helper()
	return u.succeed(command).Stdout
}

// output returns all that the command shows on a terminal.
func (u *user) output(command string) string {
	u.t.Helper()
	r := u.succeed(command)
	return r.Stderr + r.Stdout
}

func (u *user) succeed(command string) harness.Result {
	u.t.Helper()
	r := u.run(command)
	if r.Code != expectedCodes[command] {
		u.t.Fatal(r)
	}
	return r
}

func (u *user) run(command string) harness.Result {
	return u.start(context.Background(), command).Wait() // it also runs in the cleanup
}

func (u *user) start(ctx context.Context, command string) *harness.Command {
	cmd := exec.CommandContext(ctx, "bash", "-o", "pipefail", "-c", u.prelude+defaultPort.ReplaceAllStringFunc(command, u.actualPort))
	cmd.Dir = u.clone
	return harness.Start(cmd, []string{"PATH=" + os.Getenv("PATH"), "HOME=" + u.clone, "RINGFORT_CONFIG=" + filepath.Join(u.clone, "contexts.json")})
}

// actualPort replaces the port at the end of text by the same port of this test's cluster.
func (u *user) actualPort(text string) string {
	cluster, err := local.At(filepath.Join(u.clone, ".local-cluster"))
	harness.Check(u.t, err)
	nodes, err := cluster.Processes()
	harness.Check(u.t, err)
	for i, n := range nodes {
		for first, address := range map[int]string{7601: n.HTTPAddress, 7701: n.RedisAddress, 7801: n.RedisClusterAddress, 7201: n.EtcdAddress} {
			if before, found := strings.CutSuffix(text, fmt.Sprint(first+i)); found {
				_, port, err := net.SplitHostPort(address)
				harness.Check(u.t, err)
				return before + port
			}
		}
	}
	u.t.Fatalf("%q is not a port of a local cluster", text)
	return ""
}
