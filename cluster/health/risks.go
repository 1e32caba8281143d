package health

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// faultTolerant is the lowest replication factor that survives the loss of a node.
const faultTolerant = 3

func (s *Report) singleCopy() []Problem {
	nodes := s.servingNodes()
	if s.Factor != 1 || nodes < 2 {
		return nil
	}
	hint := fmt.Sprintf("run kvctl cluster replication-factor %d", faultTolerant)
	if nodes < faultTolerant {
		hint = "add a third node, then " + hint
	}
	return []Problem{{
		Code: SingleCopy, Hint: hint,
		What: fmt.Sprintf("the cluster has %d nodes but replication factor 1, so losing one disk loses data", nodes),
	}}
}

func (s *Report) zoneRisks() []Problem {
	return slices.Concat(s.zoneQuorums(), s.missingZones(), s.crowdedZones())
}

// zoneQuorums names the zones whose failure would leave shards without quorum.
func (s *Report) zoneQuorums() (all []Problem) {
	if s.Factor < faultTolerant {
		return nil // no placement would help
	}
	zones := map[string][]string{}
	for _, n := range s.Nodes {
		if n.Zone != "" {
			zones[n.Zone] = append(zones[n.Zone], n.ID)
		}
	}
	for _, zone := range slices.Sorted(maps.Keys(zones)) {
		ids := s.shardIDs(func(shard Shard) bool {
			voters := shard.voters()
			// The extra voter of a move is temporary, so it does not raise the quorum here.
			quorum := min(len(voters), int(s.Factor))/2 + 1
			survivors := slices.DeleteFunc(voters, func(id string) bool { return slices.Contains(zones[zone], id) })
			return len(survivors) < quorum
		})
		if len(ids) > 0 {
			all = append(all, Problem{
				Code: ZoneQuorum, Nodes: zones[zone], Shards: ids,
				What: fmt.Sprintf("losing zone %s would leave %s without quorum", zone, s.shardList(ids)),
				Hint: "run nodes in at least three zones; with --balance on, replicas then spread automatically",
			})
		}
	}
	return all
}

// differentSettings compares the settings that nodes report as shared.
func (s *Report) differentSettings() (all []Problem) {
	reporting := map[string][]Node{}
	for _, n := range s.Nodes {
		if n.Phase == phaseRemoved {
			continue
		}
		for name := range n.Settings {
			reporting[name] = append(reporting[name], n)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(reporting)) {
		var ids, parts []string
		labels := map[string][]string{}
		for _, n := range reporting[name] {
			value := n.Settings[name]
			ids, labels[value] = append(ids, n.ID), append(labels[value], n.Label())
		}
		if len(labels) == 1 {
			continue
		}
		for _, value := range slices.Sorted(maps.Keys(labels)) {
			parts = append(parts, strings.Join(labels[value], ", ")+": "+value)
		}
		hint := "kvctl settings get " + name + " shows the source of each value, and kvctl settings set overrides the flags"
		all = append(all, Problem{
			Code: SettingsDiffer, Nodes: ids,
			What: fmt.Sprintf("--%s differs between nodes (%s)", name, strings.Join(parts, "; ")),
			Hint: hint,
		})
	}
	return all
}
