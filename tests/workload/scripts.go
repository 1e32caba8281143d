package workload

import (
	"context"
	"sync"

	"github.com/ringfort/ringfort/tests/checker"
	"github.com/ringfort/ringfort/tests/history"
)

const (
	scriptWorkersPerNode = 3

	// lateScript runs a command on a key that it has not declared. It first reads enough others for a dry run,
	// and keeps a hash hot with each write.
	lateScript = `for i = 1, 8 do redis.call('EXISTS', KEYS[1] .. i) end
local reply = redis.call(unpack(ARGV))
if ARGV[1] == 'SET' and reply then redis.call('HSET', KEYS[1], 'last', ARGV[3]) end
return reply`
)

type scripts struct {
	network Network
	keys    *Rotation
}

// NewScripts returns a variant of the registers whose scripts read replicas without a quorum. Each worker stays
// with its node, so that a stale or cut-off one keeps being asked. They share one register, to keep it hot.
func NewScripts(network Network) Workload {
	return &scripts{network, newRotation("register", 1, checker.MaxOpsPerKey, checker.MaxUnknownPerKey/2)}
}

// Work implements Workload.
func (s *scripts) Work(w *World, stop <-chan struct{}) {
	var all sync.WaitGroup
	addresses := s.network.Addresses(Redis)
	for i := range scriptWorkersPerNode * len(addresses) {
		k, address := w.newWorker(stop), addresses[i/scriptWorkersPerNode]
		k.port, k.onUnknown = Redis, s.keys.Unknown
		writes := i%scriptWorkersPerNode == 0
		all.Go(func() {
			c := newRedisClient(k, Network{Dial: s.network.Dial, Addresses: func(Port) []string { return []string{address} }})
			defer c.close()
			for k.rest() {
				op := history.Op{Kind: history.Get, Key: s.keys.Pick(k.rng)}
				if writes {
					op = c.plainRegisterOp(op.Key)
				}
				op.Form = formScript
				c.send(op, append([]string{"EVAL", lateScript, "1", "{" + op.Key + "}trail"}, redisCommand(&op)...))
			}
		})
	}
	all.Wait()
}

// Settle implements Workload.
func (s *scripts) Settle(ctx context.Context, w *World) error {
	return settleReads(ctx, w, s.keys.All(), settleGet)
}
