package harness

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"
)

// Node is one kvnode, which ends with the test at the latest.
type Node struct {
	Name    string
	Dir     string // its data directory is in there
	Address string // of its gRPC listener
	Gossip  string // of its gossip listener
	Admin   string // of its admin listener
	Redis   string // of its plain Redis port, if it has one
	HTTP    string // of its HTTP API, if it has one
	Etcd    string // of its etcd port, if it has one
	Files   int    // that it may have open; 0 for as many as this process

	t      *testing.T
	binary string
	args   []string
	log    string
	cmd    *exec.Cmd
	died   chan struct{} // closed when the process is gone for good
	end    time.Time     // when it was
}

// Upgrade makes the node run this build from its next start on.
func (n *Node) Upgrade() { n.binary = Program(n.t, "kvnode") }

// Start runs the process.
func (n *Node) Start() {
	n.t.Helper()
	out, err := os.OpenFile(n.log, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	if err != nil {
		n.t.Fatal(err)
	}
	defer out.Close()
	cmd, died := exec.Command(n.binary, n.args...), make(chan struct{})
	if n.Files > 0 {
		cmd = exec.Command("/bin/sh", append([]string{"-c", `ulimit -n "$0" && exec "$@"`, fmt.Sprint(n.Files), n.binary}, n.args...)...)
	}
	cmd.Stdout, cmd.Stderr = out, out
	EndWithParent(cmd)
	if err := cmd.Start(); err != nil {
		n.t.Fatal(err)
	}
	n.cmd, n.died = cmd, died
	go func() {
		_ = cmd.Wait() // the state says how it ended
		n.end = time.Now()
		close(died)
	}()
	n.t.Cleanup(func() {
		_ = cmd.Process.Kill()
		<-died
	})
}

// Stop ends the process as an operator would, and wants it to say that all is well.
func (n *Node) Stop() {
	n.t.Helper()
	if err := n.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		n.t.Fatal(err)
	}
	if code := n.Wait(); code != 0 {
		n.t.Errorf("%s stopped with exit code %d", n.Name, code)
	}
}

// Kill ends the process at once. It may have ended by itself.
func (n *Node) Kill() { _ = n.cmd.Process.Kill() }

// PID is that of the latest process.
func (n *Node) PID() int { return n.cmd.Process.Pid }

// Wait returns the exit code once the process has ended, -1 if it was killed.
func (n *Node) Wait() int {
	<-n.died
	return n.cmd.ProcessState.ExitCode()
}

// Dead reports whether the process is gone, all its threads with it.
func (n *Node) Dead() bool {
	select {
	case <-n.died:
		return true
	default:
		return false
	}
}

// Ended is when the process, which is dead, was gone.
func (n *Node) Ended() time.Time { return n.end }

// Said counts how often the node has logged a text.
func (n *Node) Said(text string) int {
	n.t.Helper()
	raw, err := os.ReadFile(n.log)
	if err != nil {
		n.t.Fatal(err)
	}
	return bytes.Count(raw, []byte(text))
}

// Data is the node's data directory.
func (n *Node) Data() string { return filepath.Join(n.Dir, "data") }
