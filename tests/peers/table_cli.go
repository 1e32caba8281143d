package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json/v2"
	"fmt"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/internal/platform"
	"github.com/ringfort/ringfort/tests/harness"
)

// commandCPU is the CPU time of the commands that have ended, which counts as the client's.
var commandCPU atomic.Int64

// program starts a process for each request.
type program func(ctx context.Context, args ...string) *exec.Cmd

func (program) close() {}

func (p program) run(ctx context.Context, input []byte, args ...string) (string, error) {
	var stdout, stderr bytes.Buffer
	cmd := p(ctx, args...)
	cmd.Stdin = bytes.NewReader(input)
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	if err := cmd.Run(); err != nil {
		return "", fmt.Errorf("%s: %w: %s", args[0], err, &stderr)
	}
	commandCPU.Add(int64(cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()))
	return stdout.String(), nil
}

// clientTime is the CPU time of this process and of its commands.
func clientTime() time.Duration { return platform.CPUTime() + time.Duration(commandCPU.Load()) }

func (p program) get(ctx context.Context, key string) error {
	out, err := p.run(ctx, nil, "get", key)
	return cmp.Or(err, require(out != "", "a key is missing"))
}

// listed returns the keys with a prefix that begin lines of the output.
func listed(out, prefix string) (keys []string) {
	for line := range strings.Lines(out) {
		if strings.HasPrefix(line, prefix) {
			keys = append(keys, line[:len(key(0))])
		}
	}
	return keys
}

type kvctlStore struct{ program }

func dialKvctl(kvctl string) dialer {
	return func(_ context.Context, s system, _ int) (store, error) {
		r := s.(*ringfort)
		return kvctlStore{func(ctx context.Context, args ...string) *exec.Cmd {
			return kvctlCommand(ctx, kvctl, r.cluster.Dir(), r.endpoints(), args...)
		}}, nil
	}
}

func (s kvctlStore) put(ctx context.Context, key string, value []byte) error {
	_, err := s.run(ctx, value, "put", key, "-")
	return err
}

func (s kvctlStore) putMany(ctx context.Context, keys []string, values [][]byte) error {
	txn, err := json.Marshal(ringfortPuts(keys, values))
	if err == nil {
		_, err = s.run(ctx, txn, "txn")
	}
	return err
}

func (s kvctlStore) putBoth(ctx context.Context, x, y string, value []byte) error {
	return s.putMany(ctx, []string{x, y}, [][]byte{value, value})
}

func (s kvctlStore) list(ctx context.Context, prefix string, _ int) ([]string, error) {
	out, err := s.run(ctx, nil, "scan", "-o", "raw", prefix) // etcdctl quotes nothing either.
	return listed(out, prefix), err
}

func (s kvctlStore) count(ctx context.Context, prefix string) (int, error) {
	out, err := s.run(ctx, nil, "count", prefix)
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(strings.TrimSpace(out))
}

type etcdctlStore struct{ program }

func dialEtcdctl(bin string) dialer {
	return func(_ context.Context, s system, _ int) (store, error) {
		etcdctl, err := exec.LookPath(filepath.Join(bin, "etcdctl"))
		if err != nil {
			return nil, fmt.Errorf("%w; make bench-table builds it", err)
		}
		return etcdctlStore{func(ctx context.Context, args ...string) *exec.Cmd {
			cmd := exec.CommandContext(ctx, etcdctl, args...)
			cmd.Env = []string{"ETCDCTL_ENDPOINTS=" + strings.Join(s.(*etcd).endpoints, ",")}
			harness.EndWithParent(cmd)
			return cmd
		}}, nil
	}
}

func (s etcdctlStore) put(ctx context.Context, key string, value []byte) error {
	_, err := s.run(ctx, value, "put", key)
	return err
}

func (s etcdctlStore) putMany(ctx context.Context, keys []string, values [][]byte) error {
	txn := []byte("\n") // An empty line ends the comparisons, and each branch.
	for i, key := range keys {
		txn = fmt.Appendf(txn, "put %s %q\n", key, values[i])
	}
	_, err := s.run(ctx, append(txn, "\n\n"...), "txn")
	return err
}

func (s etcdctlStore) putBoth(ctx context.Context, x, y string, value []byte) error {
	return s.putMany(ctx, []string{x, y}, [][]byte{value, value})
}

func (s etcdctlStore) list(ctx context.Context, prefix string, _ int) ([]string, error) {
	out, err := s.run(ctx, nil, "get", "--prefix", prefix)
	return listed(out, prefix), err
}

func (s etcdctlStore) count(ctx context.Context, prefix string) (int, error) {
	out, err := s.run(ctx, nil, "get", "--prefix", "--count-only", "--write-out", "fields", prefix)
	if err != nil {
		return 0, err
	}
	_, count, _ := strings.Cut(out, `"Count" :`)
	return strconv.Atoi(strings.TrimSpace(count))
}
