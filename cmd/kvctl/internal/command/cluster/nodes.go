package cluster

import (
	"cmp"
	"fmt"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/shardmap"
)

func clusterNodesCommand(env *cmdenv.Env) *cobra.Command {
	return showsStatus(env, &cobra.Command{
		Use:        "nodes",
		SuggestFor: []string{"members", "peers"},
		Short:      "List the nodes with their state and disk usage",
		Long: `List the nodes with their state, replica and leader counts, disk usage and free space.

STATE is one of:
  reachable  the node responds, to this command or to another node
  silent     gossip reports the node as alive, but it responds to none of the nodes that were asked
  down       the node is unreachable, and gossip does not report it as alive

SPACE is one of the following. FREE is the free space, or - if the disk does not report it.
  ok         the node has enough disk space
  low        shards led by the node reject puts
  critical   they reject all writes except a few deletes, and the node's replicas fall behind

-o json prints cluster_id and nodes. Each node has name, id, address, gossip_address, zone,
reachable, alive, version, map_epoch, replicas, leaders, note, phase, admin_address, uptime_s,
log_bytes, state_bytes, space_level, free_bytes (null if unknown), total_bytes, low_bytes (the
threshold for low), store_dir, disk_hangs and sync_s. The field unreachable says why the queried node
cannot reach it, links_up counts its connections to other nodes, and links_down lists the missing
connections with node, node_id, cause and down_s. For an unreachable node, the fields that only
the node itself can report are empty or 0. A cordoned node also has cordoned_until.
The field lateness_s says how late the node's timers are. If the node is marked as slow, the field
slow gives the cause: cpu or disk.

-o raw prints one tab-separated line per node, without a header: name, id, address, admin_address,
zone, state, phase, replicas, leaders, log_bytes, state_bytes, version, uptime_s, space_level,
free_bytes.`,
	}, printNodes)
}

func printNodes(out *output.Printer, s *health.Report) error {
	switch out.Format {
	case "json":
		return out.JSON(output.Object{{"cluster_id", s.ClusterID}, {"nodes", s.Nodes}})
	case "raw":
		for _, n := range s.Nodes {
			fmt.Fprintln(out.Stdout, output.Fields(n.Name, n.ID, n.Address, n.AdminAddress, n.Zone, nodeState(n), n.Phase, n.Replicas,
				n.Leaders, n.LogBytes, n.StateBytes, n.Version, n.Uptime, cmp.Or(n.Level, "-"), output.OrDash(n.Free)))
		}
		return nil
	}
	var rows []string
	for _, n := range s.Nodes {
		disk, uptime := "-\t-", "-"
		if n.Reachable {
			disk = humanize.IBytes(n.LogBytes) + "\t" + humanize.IBytes(n.StateBytes)
			uptime = output.Age(n.Uptime)
		}
		rows = append(rows, output.Fields(n.Name, shardmap.NodeID(n.ID).Short(), cmp.Or(n.Zone, "-"), n.Address,
			cmp.Or(n.AdminAddress, "-"), nodeState(n), cmp.Or(n.Phase, "-"), n.Replicas, n.Leaders, disk, diskCells(n.Disk), n.Version, uptime,
			nodeRemark(n)))
	}
	return out.Table("NODE\tID\tZONE\tADDRESS\tADMIN\tSTATE\tPHASE\tREPLICAS\tLEADERS\tLOG\tDATA\tSPACE\tFREE\tVERSION\tUPTIME\tNOTE", rows)
}

// diskCells are how tables show it: the level and what is free.
func diskCells(d health.Disk) string {
	return output.Fields(cmp.Or(d.Level, "-"), output.SizeOrDash(d.Free))
}
