package status

import (
	"math"

	"github.com/ringfort/ringfort/node/auth"
	"github.com/ringfort/ringfort/node/membership"
	"github.com/ringfort/ringfort/node/status/metrics"
	"github.com/ringfort/ringfort/shardmap"
)

func (rep *Reporter) facts() metrics.NodeFacts {
	m := rep.o.Maps.Map()
	open, refused := rep.o.Guard.Connections()
	grpcPort := metrics.PortConnections{Port: auth.GRPCPort, Open: open, Refused: refused + rep.o.Mux.Dropped()}
	f := metrics.NodeFacts{
		Serving: rep.o.Agent.Phase() == membership.PhaseServing, MapEpoch: m.Epoch(),
		Ports: append(rep.o.Ports.Connections(), grpcPort), Users: rep.o.Guard.Users().Limited(),
		UptimeSeconds: (rep.o.Clock.Mono() - rep.o.StartedAt).Seconds(),
	}
	for _, u := range rep.o.Quotas.Usage() {
		f.Quotas = append(f.Quotas, metrics.Quota{
			Database: u.Database.String(), Prefix: u.Prefix, Limit: u.Limit, Used: u.Bytes, Incomplete: u.Incomplete, Exceeded: u.Refusing,
			Evicts: u.Evict && !u.NothingToEvict, Evicted: u.EvictedHere,
		})
	}
	f.Namespaces = namespaceFacts(rep.o.Namespaces())
	f.Links = rep.linkFacts(m)
	f.PubSub = rep.o.Ports.PubSub()
	if f.CertExpires = math.NaN(); rep.o.Security != nil {
		f.CertExpires = rep.o.Security.Set().Ends().NotAfter.Sub(rep.o.Now()).Seconds()
		f.CertFailures = rep.o.Security.ReloadFailures()
	}
	f.AccessVersion, f.AccessRefused = rep.o.Gate.Held().GetVersion(), rep.o.Gate.Refused()
	f.ClockOffset = rep.clockCheck.Offset().Seconds()
	f.Slow, f.Lateness = rep.slowCause(), rep.o.Pace.Pace().Lateness.Seconds()
	f.Backups, f.Standby = rep.o.Backups.Status(), rep.o.Standby()
	f.BackupRanges = metrics.BackupRanges(rep.o.Backups.WorkerTotals())
	moves := rep.o.Controller.Stats()
	f.MovesDue, f.MovesStuck, f.MovedBytes, f.BytesDue = moves.MovesDue, moves.MovesStuck, moves.MovedBytes, moves.BytesDue
	f.ShardsInconsistent, f.VerifiedAge = len(rep.o.Verifications.Divergences()), rep.o.Verifications.OldestAge(rep.o.Now())
	for _, q := range rep.o.Store.Quarantined() {
		if q.Diverged() {
			f.ReplicasDiverged++
		}
	}
	f.ReplicasMissing = len(rep.o.Lacking())
	known, excused := map[shardmap.NodeID]bool{rep.o.Self.ID: true}, make(map[shardmap.NodeID]bool)
	for _, node := range m.Nodes() {
		known[node.ID] = true
		// A cordon cannot expire without the system shard, and must not silence the alerts forever.
		if node.CordonedUntil > uint64(rep.o.Now().UnixMicro()) {
			excused[node.ID] = true
		}
	}
	for _, member := range rep.o.Members() {
		known[member.ID] = true
		f.MembersAlive++
		delete(excused, member.ID)
	}
	f.MembersKnown, f.CordonedDown = len(known), len(excused)
	for _, rec := range m.Records() {
		if _, here := rec.On(rep.o.Self.ID); here {
			f.ReplicasWanted++
		}
	}
	return f
}
