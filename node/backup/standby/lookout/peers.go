package lookout

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/fanout"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// This file passes the results of looks between nodes.

// PeerTimeout is the time that a Peer may take for a call.
const PeerTimeout = time.Second

// Peer is the lookout of another node.
type Peer interface {
	TellRole(context.Context, *peerv1.TellRoleRequest, ...grpc.CallOption) (*peerv1.RoleReport, error)
	AskRole(context.Context, *peerv1.AskRoleRequest, ...grpc.CallOption) (*peerv1.RoleReport, error)
}

var errOtherCluster = kverr.New(kverr.WrongCluster, "this node does not belong to the caller's cluster")

func (l *Lookout) others() []shardmap.Node {
	return slices.DeleteFunc(slices.Clone(l.o.Map().Nodes()), func(node shardmap.Node) bool { return node.ID == l.o.Self })
}

// tellAll fails unless all nodes have accepted this node's report. With renew, they act as if there were a lease.
func (l *Lookout) tellAll(ctx context.Context, location string, renew bool) error {
	req := &peerv1.TellRoleRequest{ClusterId: l.o.Map().ClusterID(), Node: string(l.o.Self), Location: location, Report: l.report(location), Renew: renew}
	return cmp.Or(fanout.Map(fanout.AtOnce, l.others(), func(node shardmap.Node) error {
		theirs, err := l.o.Peer(node.ID).TellRole(ctx, req)
		if err != nil {
			return fmt.Errorf("node %s has not confirmed the role: %w", node.Name, err)
		}
		l.yield(theirs.Successor, theirs.SiteEpoch)
		if theirs.Successor != req.Report.Successor || renew && !theirs.Confirmed {
			return fmt.Errorf("node %s has another view of the cluster's role or backup schedule", node.Name)
		}
		return nil
	})...)
}

// TellRole implements a method of peerv1.StandbyServer.
func (l *Lookout) TellRole(ctx context.Context, req *peerv1.TellRoleRequest) (*peerv1.RoleReport, error) {
	if req.ClusterId != l.o.Map().ClusterID() {
		return nil, errOtherCluster
	}
	peer := shardmap.NodeID(req.Node)
	l.yield(req.Report.GetSuccessor(), req.Report.GetSiteEpoch())
	if req.Report.GetSuccessor() != l.o.Guard.Site().Successor {
		return l.report(req.Location), nil // an outdated peer must not keep this node from looking
	}
	// The request may have been on its way for any time, so only the answer to a question renews the lease.
	if l.isCurrent(req.Location) && (req.Renew || l.o.Entry().GetLease().GetLengthUs() != 0) {
		if err := l.ask(ctx, peer, req.Location); err != nil {
			return nil, err
		}
	}
	l.hear(req.Location, l.o.Clock.Boot(), req.Report.GetPromisedUs())
	l.postpone(req.Location, peer)
	if req.Renew {
		if err := l.checkFresh(req.Location); err != nil {
			return nil, err
		}
	}
	return l.report(req.Location), nil
}

func (l *Lookout) askAll(ctx context.Context, location string) {
	fanout.Each(fanout.AtOnce, l.others(), func(_ int, node shardmap.Node) {
		_ = l.ask(ctx, node.ID, location) // the status shows if no peer helps
	})
}

func (l *Lookout) ask(ctx context.Context, peer shardmap.NodeID, location string) error {
	asked := l.o.Clock.Boot()
	report, err := l.o.Peer(peer).AskRole(ctx, &peerv1.AskRoleRequest{ClusterId: l.o.Map().ClusterID(), Location: location})
	if err != nil {
		return err
	}
	l.yield(report.Successor, report.SiteEpoch)
	if report.Confirmed {
		began := asked - time.Duration(report.AgeNs)
		l.confirm(location, began)
		l.hear(location, began, report.PromisedUs)
	}
	return nil
}

// AskRole implements a method of peerv1.StandbyServer.
func (l *Lookout) AskRole(_ context.Context, req *peerv1.AskRoleRequest) (*peerv1.RoleReport, error) {
	if req.ClusterId != l.o.Map().ClusterID() {
		return nil, errOtherCluster
	}
	return l.report(req.Location), nil
}

func (l *Lookout) report(location string) *peerv1.RoleReport {
	site := l.o.Guard.Site()
	age, confirmed := l.age(location)
	report := &peerv1.RoleReport{Successor: site.Successor, SiteEpoch: site.Epoch, Confirmed: confirmed, AgeNs: int64(age)}
	l.mu.Lock()
	defer l.mu.Unlock()
	if w := l.watchLocked(location); w != nil {
		report.PromisedUs = w.promisedMicros
	}
	return report
}
