package sim

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync/atomic"

	"google.golang.org/grpc/metadata"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/database"
	gates "github.com/ringfort/ringfort/internal/feature"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
	"github.com/ringfort/ringfort/tests/fault"
	"github.com/ringfort/ringfort/tests/workload/etcdload"
)

// recreatedNamespace is removed and created again throughout a plan with Recreations.
const recreatedNamespace = "recreated"

// addRecreations also splits the shard next to the namespace, and ends the plan with a partition.
func addRecreations(p *Plan, rng *rand.Rand) {
	p.Recreations = true
	cut := shardmap.SlotOf(database.NamespaceKey(recreatedNamespace)) + shardmap.Slot(rng.IntN(2))
	if !slices.Contains(p.Cuts, cut) {
		p.Cuts = slices.Insert(p.Cuts, 0, cut)
	}
	p.endWith(drawStepOf(rng, fault.Isolate, p.Nodes))
}

// newFollowerPlan has the faults of the kind etcd, and little but the features mirrors and recreations. It costs
// a fraction of a random plan with these.
func newFollowerPlan(seed uint64) Plan {
	p := newEtcdPlan(seed)
	p.Namespaces = nil
	rng := rand.New(rand.NewPCG(seed, 0xf011))
	p.Features = []string{"mirrors"}
	addCopies(&p, rng)
	p.Features = append(p.Features, "recreations")
	addRecreations(&p, rng)
	fault.Sort(p.Steps)
	return p
}

// recreator is the operator of recreatedNamespace.
type recreator struct {
	s        *scenario
	upgraded atomic.Bool
}

func (r *recreator) operator() etcdload.Operator {
	return etcdload.Operator{Remove: r.remove, Create: r.create}
}

// remove uses the call for namespaces, or deletes the stored key as a range delete does.
func (r *recreator) remove(ctx context.Context, choice int) (err error) {
	if !r.isUpgraded() {
		return errors.New("a node may not yet remember removed namespaces")
	}
	nodes := len(r.s.cluster.Servers)
	conn := r.s.cluster.Conn(choice % nodes)
	defer conn.Close()
	if choice/nodes%2 == 0 {
		_, err = adminv1.NewNamespacesClient(conn).RemoveNamespace(ctx, &adminv1.RemoveNamespaceRequest{Name: recreatedNamespace})
		return err
	}
	ctx = metadata.AppendToOutgoingContext(ctx, database.Header, database.All.String())
	_, err = kvv1.NewKVClient(conn).Delete(ctx, &kvv1.DeleteRequest{Key: database.NamespaceKey(recreatedNamespace)})
	return err
}

// isUpgraded reports whether all nodes have been seen at a cluster version that remembers removed namespaces.
func (r *recreator) isUpgraded() bool {
	if r.s.plan.Upgrade == 0 || r.upgraded.Load() {
		return true
	}
	for _, srv := range r.s.cluster.Servers {
		if n := srv.Running(); n == nil || !gates.RemovedNamespaces.EnabledAt(n.Store().Engine().ClusterVersion()) {
			return false
		}
	}
	r.upgraded.Store(true)
	return true
}

func (r *recreator) create(ctx context.Context, choice int) error {
	conn := r.s.cluster.Conn(choice % len(r.s.cluster.Servers))
	defer conn.Close()
	_, err := adminv1.NewNamespacesClient(conn).CreateNamespace(ctx, &adminv1.CreateNamespaceRequest{Name: recreatedNamespace})
	if errors.Is(wire.ErrorFromStatus(err, wire.MaybeSent), kverr.Conflict) { // it exists
		return nil
	}
	return err
}
