package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ringfort/ringfort/internal/testing/testcert"
	"github.com/ringfort/ringfort/node/config"
)

// nodeProcess is this test binary, running as a node.
type nodeProcess struct {
	*exec.Cmd
	t      *testing.T
	config string
	stderr io.ReadCloser
	lines  *bufio.Scanner
}

func startNodeProcess(t *testing.T) *nodeProcess {
	p := launchNodeProcess(t)
	p.awaitLog("node started")
	return p
}

// launchNodeProcess returns without waiting for the node to start.
func launchNodeProcess(t *testing.T, flags ...string) *nodeProcess {
	dir := t.TempDir()
	p := &nodeProcess{t: t, config: filepath.Join(dir, "kvnode.yaml")}
	p.must(os.WriteFile(p.config, []byte("log-level: info\n"), 0o600))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	p.Cmd = exec.CommandContext(ctx, os.Args[0], "--config", p.config, "--name", "n1", "--data-dir", filepath.Join(dir, "data"),
		"--certs", filepath.Join(testcert.Dir(t, []string{"127.0.0.1"}, nil), "127.0.0.1"),
		"--listen", "127.0.0.1:0", "--gossip-listen", "127.0.0.1:0", "--admin-listen", "off", "--ballast-size", "1MiB")
	p.Args = append(p.Args, flags...)
	p.Env = append(os.Environ(), roleVariable+"=node")
	var err error
	p.stderr, err = p.StderrPipe()
	p.must(errors.Join(err, p.Start()))
	t.Cleanup(func() { _ = p.Wait() }) // after a failure, when the context has killed it
	p.lines = bufio.NewScanner(p.stderr)
	return p
}

func (p *nodeProcess) must(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

// awaitLog reads the log until all texts have appeared, in any order.
func (p *nodeProcess) awaitLog(texts ...string) {
	p.t.Helper()
	for len(texts) > 0 {
		if !p.lines.Scan() {
			p.t.Fatalf("the node exited (%v) before it logged %q", p.Wait(), texts)
		}
		fmt.Fprintln(p.t.Output(), p.lines.Text())
		texts = slices.DeleteFunc(texts, func(text string) bool { return strings.Contains(p.lines.Text(), text) })
	}
}

func TestSIGHUPReloadsAndKeepsTheNodeRunning(t *testing.T) {
	p := startNodeProcess(t)
	for _, step := range []struct{ file, logged string }{
		{"log-level: debug\n", "log_level=DEBUG"},
		{"log-level: loud\n", "keeping the current settings"},
		{"zone: b\ncache-size: 64MiB\n", "settings=cache-size,zone"},
	} {
		p.must(errors.Join(os.WriteFile(p.config, []byte(step.file), 0o600), p.Process.Signal(syscall.SIGHUP)))
		p.awaitLog(step.logged, "checked the certificate files")
	}
	p.must(errors.Join(p.Process.Signal(syscall.SIGTERM), p.Wait()))
}

func TestNodeSurvivesTheReaderOfItsLog(t *testing.T) {
	p := startNodeProcess(t)
	p.must(errors.Join(p.stderr.Close(), p.Process.Signal(syscall.SIGTERM), p.Wait())) // it logs while it stops
}

func TestReloadKeepsALogLevelThatWasSetAtRuntime(t *testing.T) {
	cfg := &config.Config{LogLevel: slog.LevelInfo}
	r := reloader{log: newLog(cfg, io.Discard), level: cfg.LogLevel, load: func() (*config.Config, []config.Origin, error) { return cfg, nil, nil }}
	r.log.level.Set(slog.LevelError)
	if r.reloadSettings(); r.log.level.Level() != slog.LevelError {
		t.Errorf("an unchanged file reset the level to %v", r.log.level.Level())
	}
}
