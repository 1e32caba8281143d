package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/local"
	"github.com/ringfort/ringfort/shardmap"
)

// ringfortTarget is a Ringfort cluster whose nodes take turns as the victim.
type ringfortTarget struct {
	*ringfort
	client   store // lives through all faults, like that of an application
	deadline time.Duration
	victim   int
}

func startRingfortTarget(ctx context.Context, s setup, v variant, deadline time.Duration) (target, error) {
	s.firstPort = firstPort + 1000 // Another benchmark must not take the port of a node that is down.
	started, err := v.starter(3)(ctx, s)
	if err != nil {
		return nil, err
	}
	c, err := started.connect(ctx)
	if err != nil {
		started.stop()
		return nil, err
	}
	return &ringfortTarget{ringfort: started.(*ringfort), client: c, deadline: deadline}, nil
}

func (t *ringfortTarget) stop() {
	t.client.close()
	t.ringfort.stop()
}

func (t *ringfortTarget) chooseVictim(ctx context.Context, number int) (string, error) {
	t.victim = number % len(t.nodes)
	name := t.nodes[t.victim].Name
	if t.victim == 0 {
		name += ", which also leads the system shard"
	}
	return name, until(ctx, t.spreadLeaders)
}

// spreadLeaders deals the leaderships out in turn, since the controller would wait half a minute. The
// first node gets the system shard. It succeeds once all replicas have caught up and nothing has to move.
func (t *ringfortTarget) spreadLeaders(ctx context.Context) error {
	status, err := adminv1.NewAdminClient(t.admins[t.victim]).ClusterStatus(ctx, &adminv1.ClusterStatusRequest{})
	if err != nil {
		return err
	}
	ids := make([]string, len(t.nodes))
	for _, n := range status.GetNodes() {
		i := slices.IndexFunc(t.nodes, func(s local.NodeStatus) bool { return s.Address == n.GetNode().GetAddress() })
		if i < 0 || !n.GetReachable() {
			return fmt.Errorf("the node at %s is not back", n.GetNode().GetAddress())
		}
		ids[i] = n.GetNode().GetId()
	}
	lags := func(r *adminv1.ReplicaStatus) bool { return r.CaughtUp != nil && !r.GetCaughtUp() }
	var unsettled error
	for _, s := range status.GetShards() {
		shard := s.GetRecord().GetShard()
		from, to := slices.Index(ids, s.GetLeaderNode()), int(shard)%len(ids)
		if shard == uint64(shardmap.SystemShard) {
			to = 0
		} else if len(status.GetShards()) <= len(ids) { // There are too few data shards to go around.
			to = t.victim
		}
		if from < 0 || !s.GetReady() || slices.ContainsFunc(s.GetReplicas(), lags) {
			return fmt.Errorf("shard %d has not recovered", shard)
		}
		if from != to {
			_, err := adminv1.NewAdminClient(t.admins[from]).TransferLeader(ctx, &adminv1.TransferLeaderRequest{Shard: shard, ToNode: ids[to]})
			unsettled = errors.Join(unsettled, fmt.Errorf("%s does not lead shard %d", t.nodes[to].Name, shard), err)
		}
	}
	return unsettled
}

func (t *ringfortTarget) victimLeads(ctx context.Context) (bool, error) {
	shards, err := t.shards(ctx)
	return slices.ContainsFunc(shards, func(s dataShard) bool { return s.leader == t.nodes[t.victim].Name }), err
}

func (t *ringfortTarget) victimPID() int { return t.nodes[t.victim].PID }

func (t *ringfortTarget) endVictim(ctx context.Context, graceful bool) error {
	if !graceful {
		return t.cluster.Kill(ctx, t.nodes[t.victim].Name)
	}
	_, err := t.cluster.Stop(ctx, t.nodes[t.victim].Name)
	return err
}

func (t *ringfortTarget) startVictim(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	return t.revive(ctx)
}

func (t *ringfortTarget) ports(ctx context.Context) ([]port, func(), error) {
	shards, err := t.shards(ctx)
	if err != nil {
		return nil, nil, err
	}
	keys := func(stem string) (keys []string) {
		for _, s := range shards {
			keys = append(keys, s.key(stem))
		}
		return keys
	}
	healthy := t.nodes[(t.victim+1+rand.N(len(t.nodes)-1))%len(t.nodes)]
	web := httpWriter{&http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: len(shards)}}, healthy.HTTPAddress}
	// The writers do the retrying and set the deadlines.
	plain := redisStore{redis.NewClient(&redis.Options{
		Addr: healthy.RedisAddress, PoolSize: len(shards), MaxRetries: -1, ReadTimeout: stallTimeout, ContextTimeoutEnabled: true,
	})}
	return []port{
		{viaGo, keys("go/"), t.deadline, t.client.put},
		{viaHTTP, keys("http/"), t.deadline, web.put},
		{viaRedis, keys("redis/"), t.deadline, plain.put},
	}, func() { web.client.CloseIdleConnections(); plain.close() }, nil
}

type httpWriter struct {
	client  *http.Client
	address string
}

func (w httpWriter) put(ctx context.Context, key string, value []byte) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPut, "http://"+w.address+"/v1/kv/"+key, bytes.NewReader(value))
	if err != nil {
		return err
	}
	resp, err := w.client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if resp.StatusCode/100 != 2 {
		return fmt.Errorf("%s: %s", resp.Status, body)
	}
	return err
}
