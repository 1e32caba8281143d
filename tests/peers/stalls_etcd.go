package main

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

// etcdWriters equals the writers of one port of Ringfort with its default shards.
const etcdWriters = 6

// etcdTarget is an etcd cluster whose victim is its leader.
type etcdTarget struct {
	*etcd
	logs     map[string]string
	deadline time.Duration
	victim   int
}

func startEtcdTarget(s setup, deadline time.Duration) (_ target, err error) {
	t := &etcdTarget{logs: map[string]string{}, deadline: deadline}
	t.etcd, err = startEtcdMembers(s, 3, func(name string) []string {
		t.logs[name] = filepath.Join(s.dir, name+".log")
		return []string{"--log-outputs", t.logs[name]}
	})
	return t, err
}

// quietEtcdClient does not log each attempt that fails.
func quietEtcdClient(endpoints ...string) (*clientv3.Client, error) {
	return clientv3.New(clientv3.Config{Endpoints: endpoints, Logger: zap.NewNop()})
}

// leads reports whether a member is the leader. It fails unless the member has caught up.
func (t *etcdTarget) leads(ctx context.Context, member int) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	c, err := quietEtcdClient(t.endpoints[member])
	if err != nil {
		return false, err
	}
	defer c.Close()
	if _, err := c.Get(ctx, "ready"); err != nil {
		return false, err
	}
	status, err := c.Status(ctx, t.endpoints[member])
	return err == nil && status.Leader == status.Header.MemberId, err
}

func (t *etcdTarget) chooseVictim(ctx context.Context, _ int) (string, error) {
	err := until(ctx, func(ctx context.Context) error {
		leaders := 0
		for member := range t.endpoints {
			leads, err := t.leads(ctx, member)
			if err != nil {
				return err
			}
			if leads {
				t.victim, leaders = member, leaders+1
			}
		}
		return require(leaders == 1, "the members do not agree on a leader")
	})
	return fmt.Sprint("m", t.victim), err
}

func (t *etcdTarget) victimLeads(ctx context.Context) (bool, error) { return t.leads(ctx, t.victim) }
func (t *etcdTarget) victimPID() int                                { return t.pids()[t.victim] }
func (t *etcdTarget) logFiles() map[string]string                   { return t.logs }

func (t *etcdTarget) endVictim(ctx context.Context, graceful bool) error {
	cmd, signal := t.servers[t.victim], syscall.SIGKILL
	if graceful {
		signal = syscall.SIGTERM
	}
	if err := cmd.Process.Signal(signal); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, stallTimeout)
	defer cancel()
	defer context.AfterFunc(ctx, func() { _ = cmd.Process.Kill() })()
	_ = cmd.Wait() // It reports the signal.
	return ctx.Err()
}

func (t *etcdTarget) startVictim(ctx context.Context) error {
	var started servers
	old := t.servers[t.victim]
	if err := started.start(old.Path, old.Args[1:]...); err != nil {
		return err
	}
	t.servers[t.victim] = started[0]
	return until(ctx, func(ctx context.Context) error { _, err := t.leads(ctx, t.victim); return err })
}

func (t *etcdTarget) ports(context.Context) ([]port, func(), error) {
	c, err := quietEtcdClient(slices.Concat(t.endpoints[:t.victim], t.endpoints[t.victim+1:])...)
	if err != nil {
		return nil, nil, err
	}
	s := etcdStore{c}
	p := port{name: viaEtcd, deadline: t.deadline, put: s.put}
	for i := range etcdWriters {
		p.keys = append(p.keys, key(i))
	}
	return []port{p}, s.close, nil
}
