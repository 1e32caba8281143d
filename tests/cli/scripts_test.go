package cli

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"filippo.io/age"
	"github.com/rogpeppe/go-internal/testscript"

	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/tests/harness"
	"github.com/ringfort/ringfort/tests/manual"
)

// scripts returns the files to run. make test runs only those of the data commands.
func scripts(t *testing.T) (files []string) {
	patterns := []string{"data", "conditions", "numbers", "scan", "txn", "watch", "export", "lock"}
	if testtier.Of(t) >= testtier.Gate {
		patterns = []string{"*"}
	}
	for _, pattern := range patterns {
		found, err := filepath.Glob("testdata/script/" + pattern + ".txtar")
		if err != nil || len(found) == 0 {
			t.Fatalf("found no script %s: %v", pattern, err)
		}
		files = append(files, found...)
	}
	return files
}

// TestScripts runs what a user would type against the shared cluster.
func TestScripts(t *testing.T) {
	harness.Check(t, harness.DependOnSources())
	nobody := nobodyListens(t)
	kvctlPage, err := os.ReadFile("../../docs/develop/kvctl.md")
	harness.Check(t, err)
	keysPage, err := os.ReadFile("../../docs/develop/keys.md")
	harness.Check(t, err)
	var nodes []string
	for _, n := range addresses(t) {
		nodes = append(nodes, n[0])
	}
	testscript.RunT(scriptLog{t}, testscript.Params{
		Files: scripts(t),
		// The package's own directory would be left behind when -run chooses some.
		WorkdirRoot: t.TempDir(),
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"exits": exits, "until": until, "await": await, "now": writeNow, "age-keygen": ageKeygen,
			"recipe": recipeOf(string(kvctlPage) + string(keysPage)), "manual": shownInManual,
			"exits-after": exitsAfter,
		},
		Condition: func(name string) (bool, error) {
			if name != "secure" {
				return false, fmt.Errorf("unknown condition %q", name)
			}
			return *secure, nil
		},
		Setup: func(env *testscript.Env) error {
			for _, pair := range theCluster.env {
				if name, value, _ := strings.Cut(pair, "="); name == "RINGFORT_CONFIG" || name == "PATH" {
					env.Setenv(name, value)
				}
			}
			env.Setenv("DIR", theCluster.dir)
			if *secure { // for those who name endpoints; others get it from the context
				env.Setenv("RINGFORT_CERTS", userCerts())
			}
			env.Setenv("NOBODY", nobody)
			env.Setenv("NODES", strings.Join(nodes, ","))
			env.Setenv("FREE1", freeAddress(t)) // for nodes of a script's own
			env.Setenv("FREE2", freeAddress(t))
			_, port, err := net.SplitHostPort(freeAddress(t))
			if err != nil {
				return err
			}
			env.Setenv("PORT", port)
			env.Defer(func() { endClusters(t, env.WorkDir) })
			return nil
		},
	})
}

// endClusters ends what a script has started and, since it failed, not stopped.
func endClusters(t *testing.T, dir string) {
	left, err := filepath.Glob(filepath.Join(dir, "*", "cluster.json"))
	if err != nil {
		t.Error(err)
	}
	for _, file := range left {
		kvctl(context.Background(), "local", "down", "--dir", filepath.Dir(file))
	}
}

// nobodyListens returns an address that refuses connections for as long as the test runs:
// the port is taken, so that no other process comes to listen there.
func nobodyListens(t *testing.T) string {
	t.Helper()
	// Use the client end of a connection: macOS ignores calls to a port that is merely bound.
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

// recipeOf returns the command recipe HEADING FILE, which saves the first shell example below a
// heading of the page.
func recipeOf(page string) func(*testscript.TestScript, bool, []string) {
	return func(ts *testscript.TestScript, neg bool, args []string) {
		if neg || len(args) != 2 {
			ts.Fatalf("usage: recipe HEADING FILE")
		}
		_, section, _ := strings.Cut(page, "# "+args[0]+"\n")
		_, example, _ := strings.Cut(section, "```sh\n")
		example, _, found := strings.Cut(example, "```")
		if !found {
			ts.Fatalf("found no example below %q", args[0])
		}
		ts.Check(os.WriteFile(ts.MkAbs(args[1]), []byte(example), 0o600))
	}
}

// manual NAME FILE... compares a block of output in the manual with the files, which may be stdout
// and stderr.
func shownInManual(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: manual NAME FILE...")
	}
	var output string
	for _, file := range args[1:] {
		output += ts.ReadFile(file)
	}
	ts.Check(manual.Check(args[0], output))
}

// now FILE writes the current time with microseconds, which the date of macOS cannot print.
func writeNow(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 1 {
		ts.Fatalf("usage: now FILE")
	}
	ts.Check(os.WriteFile(ts.MkAbs(args[0]), []byte(time.Now().UTC().Format("2006-01-02T15:04:05.000000Z\n")), 0o600))
}

// until CODE PROGRAM ARG… repeats a command until it has the exit code: for what the
// cluster does in its own time, such as to let a key expire.
func until(ts *testscript.TestScript, neg bool, args []string) {
	want, program := exitsArgs(ts, neg, args)
	soon(ts, strings.Join(args[1:], " ")+" does not end with "+args[0], func() bool { return exitCode(ts, program) == want })
}

// await FILE TEXT waits until another process has written a text to a file.
func await(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 2 {
		ts.Fatalf("usage: await FILE TEXT")
	}
	soon(ts, args[1]+" is not in "+args[0], func() bool {
		text, err := os.ReadFile(ts.MkAbs(args[0]))
		return err == nil && strings.Contains(string(text), args[1])
	})
}

func soon(ts *testscript.TestScript, otherwise string, is func() bool) {
	deadline := time.Now().Add(20 * time.Second)
	for !is() {
		if time.Now().After(deadline) {
			ts.Fatalf("%s", otherwise)
		}
		time.Sleep(20 * time.Millisecond)
	}
}

// exits CODE PROGRAM ARG… wants the exit code.
func exits(ts *testscript.TestScript, neg bool, args []string) {
	want, program := exitsArgs(ts, neg, args)
	if got := exitCode(ts, program); got != want {
		ts.Fatalf("exit code %d, want %d", got, want)
	}
}

// exits-after TIMEOUT CODE PROGRAM ARG… is like exits, for a kvctl command that explains a failure
// when its --timeout ends. On a busy machine, a short timeout can end before kvctl knows the cause.
// The command is then repeated with more time, as its hint says.
func exitsAfter(ts *testscript.TestScript, neg bool, args []string) {
	const longest = 30 * time.Second
	if neg || len(args) < 3 {
		ts.Fatalf("usage: exits-after TIMEOUT CODE PROGRAM ARG…")
	}
	timeout, err := time.ParseDuration(args[0])
	ts.Check(err)
	want, program := exitsArgs(ts, neg, args[1:])
	for ; timeout <= longest; timeout *= 2 {
		got := exitCode(ts, slices.Concat(program, []string{"--timeout", timeout.String()}))
		if strings.Contains(ts.ReadFile("stderr"), "allow more time with --timeout") {
			continue
		}
		if got != want {
			ts.Fatalf("exit code %d, want %d", got, want)
		}
		return
	}
	ts.Fatalf("the command timed out without naming a cause")
}

func exitsArgs(ts *testscript.TestScript, neg bool, args []string) (want int, program []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: CODE PROGRAM ARG…")
	}
	want, err := strconv.Atoi(args[0])
	ts.Check(err)
	return want, args[1:]
}

func exitCode(ts *testscript.TestScript, program []string) int {
	err := ts.Exec(program[0], program[1:]...)
	var exit *exec.ExitError
	switch {
	case err == nil:
		return 0
	case !errors.As(err, &exit):
		ts.Fatalf("%v", err)
	}
	return exit.ExitCode()
}

// ageKeygen writes a new private key for backups into a file.
func ageKeygen(ts *testscript.TestScript, _ bool, args []string) {
	//lint:ignore SA1019 Users have X25519 keys, which must keep working.
	key, err := age.GenerateX25519Identity()
	ts.Check(err)
	ts.Check(os.WriteFile(ts.MkAbs(args[0]), []byte("# public key: "+key.Recipient().String()+"\n"+key.String()+"\n"), 0o600))
}
