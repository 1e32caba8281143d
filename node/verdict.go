package node

import (
	"time"

	healthv1 "google.golang.org/grpc/health/grpc_health_v1"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/node/membership"
	"github.com/ringfort/ringfort/node/status/serving"
)

// This file gathers the verdict on whether this node serves, and passes it to gRPC's health service.

// verdict answers from memory. It may be called once the servers are open.
func (n *Node) verdict() serving.Verdict {
	v := serving.Verdict{
		NotReady:   n.security.Problem(n.now()),
		Problem:    n.serving.Problem(),
		Restoring:  n.guard.Restoring(),
		NotPrimary: n.guard.NotPrimary(),
	}
	if phase := n.agent.Phase(); v.NotReady == "" && phase != membership.PhaseServing {
		v.NotReady = "its phase is " + phase
	}
	return v
}

// checkServing is called by the store, which starts before the view exists. It polls, because leases and
// certificates expire without an event.
func (n *Node) checkServing(now time.Time) {
	select {
	case <-n.started:
	default:
		return
	}
	n.serving.Tick(now, n.servingView)
	if serves := n.verdict().Serves(); serves != n.healthy {
		n.setHealth(serves)
	}
}

// setHealth sets the status of the services for applications. The empty name stands for liveness.
func (n *Node) setHealth(serves bool) {
	n.healthy = serves
	status := healthv1.HealthCheckResponse_NOT_SERVING
	if serves {
		status = healthv1.HealthCheckResponse_SERVING
	}
	n.health.SetServingStatus(kvv1.KV_ServiceDesc.ServiceName, status)
	n.health.SetServingStatus(kvv1.Keyspace_ServiceDesc.ServiceName, status)
}
