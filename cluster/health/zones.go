package health

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"
)

// ZoneSummary lists the nodes of each zone. It is empty if no node has a zone.
func (s *Report) ZoneSummary() string {
	zones, unzoned := s.nodesByZone()
	if len(zones) == 0 {
		return ""
	}
	var parts []string
	for _, zone := range slices.Sorted(maps.Keys(zones)) {
		parts = append(parts, fmt.Sprintf("%s (%s)", zone, joinLabels(zones[zone])))
	}
	if len(unzoned) > 0 {
		parts = append(parts, fmt.Sprintf("no zone (%s)", joinLabels(unzoned)))
	}
	return strings.Join(parts, ", ")
}

func (s *Report) nodesByZone() (zones map[string][]Node, unzoned []Node) {
	zones = make(map[string][]Node)
	for _, n := range s.Nodes {
		switch {
		case n.Phase == phaseRemoved:
		case n.Zone == "":
			unzoned = append(unzoned, n)
		default:
			zones[n.Zone] = append(zones[n.Zone], n)
		}
	}
	return zones, unzoned
}

func joinLabels(nodes []Node) string {
	var labels []string
	for _, n := range nodes {
		labels = append(labels, n.Label())
	}
	return strings.Join(labels, ", ")
}

// missingZones names the nodes that have no zone although others have one.
func (s *Report) missingZones() []Problem {
	zones, unzoned := s.nodesByZone()
	unzoned = slices.DeleteFunc(unzoned, s.retired)
	if len(zones) == 0 || len(unzoned) == 0 {
		return nil
	}
	p := Problem{
		Code: ZoneMissing,
		What: fmt.Sprintf("--zone is set on some nodes but not on %s, so several replicas of a shard may be in the same real zone", joinLabels(unzoned)),
		Hint: "restart each node that has no zone with --zone, one node at a time",
	}
	for _, n := range unzoned {
		p.Nodes = append(p.Nodes, n.ID)
	}
	return []Problem{p}
}

// retired reports whether a node has no replicas and is not going to get any.
func (s *Report) retired(n Node) bool {
	if n.Reachable && !n.draining {
		return false
	}
	return !slices.ContainsFunc(s.Shards, func(shard Shard) bool { return shard.hasReplicaOn(n.ID) })
}

func (s Shard) hasReplicaOn(nodeID string) bool {
	return slices.ContainsFunc(s.Replicas, func(r Replica) bool { return r.NodeID == nodeID })
}

// crowdedZones names the zones whose other nodes have no room for the replicas of a lost node.
func (s *Report) crowdedZones() (all []Problem) {
	zones, _ := s.nodesByZone()
	model := s.newRepairModel()
	for _, zone := range slices.Sorted(maps.Keys(zones)) {
		p := Problem{Code: ZoneCapacity, Hint: "add a node to zone " + zone + ", or enlarge the disks of its nodes (docs/operate/sizing.md#zones)"}
		var worst uint64
		for _, n := range zones[zone] {
			moved, excess := model.lose(n)
			if excess > 0 {
				p.Nodes = append(p.Nodes, n.ID)
			}
			if excess > worst {
				worst = excess
				p.What = fmt.Sprintf("losing %s would fill the other disks of zone %s: they would have to take %s of replicas, of which %s would not fit",
					n.Label(), zone, humanize.IBytes(moved), humanize.IBytes(excess))
			}
		}
		if worst > 0 {
			all = append(all, p)
		}
	}
	return all
}

// repairModel predicts where the replicas of a lost node go. It follows the rule of node/control/placement, whose
// tests compare the two: a replica goes to a zone that has the fewest other replicas of its shard.
type repairModel struct {
	zoneOf  map[string]string   // by node ID
	room    map[string]uint64   // by node ID
	shards  map[string][]*Shard // by node ID
	targets map[string][]string // the IDs of the nodes that accept replicas, by zone
}

func (s *Report) newRepairModel() repairModel {
	m := repairModel{zoneOf: map[string]string{}, room: map[string]uint64{}, shards: map[string][]*Shard{}, targets: map[string][]string{}}
	for _, n := range s.Nodes {
		m.zoneOf[n.ID] = n.Zone
		m.room[n.ID] = n.roomForReplicas()
		if !n.draining && n.Phase != phaseRemoved && !s.retired(n) {
			m.targets[n.Zone] = append(m.targets[n.Zone], n.ID)
		}
	}
	for i, shard := range s.Shards {
		if len(shard.Replicas) > int(s.Factor) {
			continue // A move has already added the copy that would replace a lost one.
		}
		for _, r := range shard.Replicas {
			m.shards[r.NodeID] = append(m.shards[r.NodeID], &s.Shards[i])
		}
	}
	return m
}

// roomForReplicas is how much a disk can take before it is low on space. A disk whose size is unknown
// has no limit, so that a node that is restarting causes no warning.
func (d Disk) roomForReplicas() uint64 {
	if d.Free == nil || d.Total == 0 {
		return math.MaxUint64
	}
	return *d.Free - min(*d.Free, d.LowAt)
}

// lose returns how many bytes of a node would move within its zone, and how many of them would not fit.
func (m repairModel) lose(lost Node) (moved, excess uint64) {
	room := maps.Clone(m.room)
	for _, shard := range m.shards[lost.ID] {
		target := ""
		for _, id := range m.targets[lost.Zone] {
			if !shard.hasReplicaOn(id) && (target == "" || room[id] > room[target]) {
				target = id
			}
		}
		if target == "" || m.mayLeaveZone(shard, lost.Zone) {
			continue
		}
		moved += shard.dataBytes
		if shard.dataBytes > room[target] {
			excess += shard.dataBytes
		} else {
			room[target] -= shard.dataBytes
		}
	}
	return moved, excess
}

// mayLeaveZone reports whether a shard would be spread as well if a replica moved to another zone.
func (m repairModel) mayLeaveZone(shard *Shard, from string) bool {
	replicas := make(map[string]int)
	for _, r := range shard.Replicas {
		replicas[m.zoneOf[r.NodeID]]++
	}
	lacksShard := func(id string) bool { return !shard.hasReplicaOn(id) }
	for zone, ids := range m.targets {
		if replicas[zone] < replicas[from] && slices.ContainsFunc(ids, lacksShard) {
			return true
		}
	}
	return false
}
