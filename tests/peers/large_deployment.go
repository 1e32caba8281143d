package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/tests/harness"
	"github.com/ringfort/ringfort/tests/peers/internal/proc"
)

const (
	deployedNodes = 3
	pollInterval  = 200 * time.Millisecond
)

// deployment is three nodes that are operated with the kvctl of their own build. Unlike those of
// package local, they start without forming a cluster.
type deployment struct {
	servers
	dir, kvctl string
	shards     int
	endpoints  []string

	mu    sync.Mutex
	peaks map[string]uint64 // resident bytes by process name, over all restarts
}

func kvctlBeside(kvnode string) string { return filepath.Join(filepath.Dir(kvnode), "kvctl") }

func nodeName(i int) string { return "n" + strconv.Itoa(i+1) }

// deploy returns when the nodes have discovered each other.
func (v variant) deploy(ctx context.Context, s setup) (system, error) {
	addresses, err := freeAddressesFrom(firstPort, 2*deployedNodes)
	if err != nil {
		return nil, err
	}
	d := &deployment{dir: s.dir, kvctl: kvctlBeside(s.binary), shards: v.Shards, endpoints: addresses[:deployedNodes], peaks: map[string]uint64{}}
	for i := 0; i < deployedNodes && err == nil; i++ {
		err = d.start(s.binary, append([]string{"--name", nodeName(i), "--data-dir", filepath.Join(s.dir, nodeName(i)),
			"--listen", addresses[i], "--gossip-listen", addresses[deployedNodes+i], "--admin-listen", "127.0.0.1:0",
			"--join", strings.Join(d.endpoints, ","), "--log-level", "error"}, v.nodeFlags()...)...)
	}
	if err == nil {
		err = until(ctx, d.discovered)
	}
	if err != nil {
		d.stop()
		return nil, err
	}
	return d, nil
}

func (d *deployment) discovered(ctx context.Context) error {
	var found struct{ Nodes []struct{} }
	if err := d.query(ctx, &found, "cluster", "nodes"); err != nil {
		return err
	}
	return expectCount("discovered nodes", len(found.Nodes), deployedNodes)
}

func (d *deployment) form(ctx context.Context, flags ...string) error {
	return d.run(ctx, nil, nil, append([]string{"cluster", "init", "--shards", strconv.Itoa(d.shards)}, flags...)...)
}

func (d *deployment) connect(ctx context.Context) (store, error) {
	c, err := client.Open(ctx, d.endpoints[0], client.WithBlock())
	return ringfortStore{c}, err
}

// kvctlCommand ignores the user's own configuration, and is killed when ctx ends.
func kvctlCommand(ctx context.Context, kvctl, dir string, endpoints []string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, kvctl, args...)
	cmd.Env = []string{"RINGFORT_ENDPOINTS=" + strings.Join(endpoints, ","), "RINGFORT_CONFIG=" + filepath.Join(dir, "kvctl.json")}
	harness.EndWithParent(cmd)
	return cmd
}

// run runs kvctl, and kills it when ctx ends.
func (d *deployment) run(ctx context.Context, stdin io.Reader, stdout io.Writer, args ...string) error {
	var stderr bytes.Buffer
	cmd := kvctlCommand(ctx, d.kvctl, d.dir, d.endpoints, args...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = stdin, stdout, &stderr
	if err := cmd.Start(); err != nil {
		return err
	}
	exited := make(chan error)
	go func() { exited <- cmd.Wait() }()
	for {
		select {
		case <-time.After(pollInterval): // The peak that Wait reports includes this process's memory.
			d.notePeak("kvctl", cmd.Process.Pid)
		case err := <-exited:
			if err != nil {
				return fmt.Errorf("kvctl %s: %w: %s", strings.Join(args, " "), err, bytes.TrimSpace(stderr.Bytes()))
			}
			return nil
		}
	}
}

// query runs kvctl and decodes its output.
func (d *deployment) query(ctx context.Context, result any, args ...string) error {
	var out bytes.Buffer
	if err := d.run(ctx, nil, &out, append(args, "-o", "json")...); err != nil {
		return err
	}
	return json.Unmarshal(out.Bytes(), result)
}

func (d *deployment) notePeak(name string, pid int) {
	peak, _ := proc.PeakResident(pid) // If it has just exited, the previous reading counts.
	d.mu.Lock()
	defer d.mu.Unlock()
	d.peaks[name] = max(d.peaks[name], peak)
}

// crash kills a node and starts it again.
func (d *deployment) crash(i int) error {
	old, restarted := d.servers[i:i+1], servers{}
	d.notePeak(nodeName(i), old[0].Process.Pid)
	old.stop()
	err := restarted.start(old[0].Path, old[0].Args[1:]...)
	copy(old, restarted)
	return err
}

// awaitReplicas waits until each shard has three voters that have applied what it had committed at
// first. With indexed, their key indexes must be complete too.
func (d *deployment) awaitReplicas(ctx context.Context, indexed bool) error {
	ctx, cancel := context.WithTimeout(ctx, 15*time.Minute)
	defer cancel()
	type replica struct {
		Role     string
		Applied  uint64
		Indexing bool
	}
	committed := map[int]uint64{}
	for {
		var status struct {
			Shards []struct {
				ID       int
				Ready    bool
				Commit   uint64
				Replicas []replica
			}
		}
		if err := d.query(ctx, &status, "cluster", "shards"); err != nil {
			return err
		}
		var waiting []int
		for _, s := range status.Shards {
			if s.Ready && committed[s.ID] == 0 {
				committed[s.ID] = s.Commit
			}
			if !s.Ready || len(s.Replicas) < deployedNodes || slices.ContainsFunc(s.Replicas, func(r replica) bool {
				return r.Role != "voter" || r.Applied < committed[s.ID] || indexed && r.Indexing
			}) {
				waiting = append(waiting, s.ID)
			}
		}
		if len(waiting) == 0 {
			return nil
		}
		if err := clock.Sleep(ctx, pollInterval); err != nil {
			return fmt.Errorf("wait for the replicas of shards %v: %w", waiting, err)
		}
	}
}
