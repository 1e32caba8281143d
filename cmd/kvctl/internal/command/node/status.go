package node

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/shardmap"
)

// nodeDetail is what -o json prints.
type nodeDetail struct {
	health.NodeRef
	ClusterID     string  `json:"cluster_id"`
	GossipAddress string  `json:"gossip_address"`
	AdminAddress  string  `json:"admin_address"`
	Zone          string  `json:"zone,omitempty"`
	Phase         string  `json:"phase"`
	Version       string  `json:"version"`
	Uptime        float64 `json:"uptime_s"`
	MapEpoch      uint64  `json:"map_epoch"`
	LogBytes      uint64  `json:"log_bytes"`
	StateBytes    uint64  `json:"state_bytes"`
	IndexBytes    uint64  `json:"index_bytes"` // part of StateBytes
	health.Disk
	Links    uint32              `json:"links_up"` // its own connections to other nodes
	Broken   []health.BrokenLink `json:"links_down"`
	Replicas []nodeReplica       `json:"replicas"`
	Members  []memberSummary     `json:"members"`

	Settings           map[string]string   `json:"settings,omitempty"`
	CertificateProblem string              `json:"certificate_problem,omitempty"`
	History            *health.NodeHistory `json:"history,omitempty"`
}

// nodeReplica is a replica as its own node sees it.
type nodeReplica struct {
	Shard  uint64 `json:"shard"`
	System bool   `json:"system"`
	health.Replica
	Leader   string  `json:"leader_id"` // node id, empty when none is known
	NoQuorum float64 `json:"no_quorum_s"`
}

type memberSummary struct {
	health.NodeRef
	Alive bool `json:"alive"`
}

func nodeStatusCommand(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "status [NAME|ID|ADDRESS]",
		Short: "Show one node in detail",
		Long: `Show the status that one node reports: its replicas with their applied indexes, queues and
problems, its free disk space (see kvctl cluster nodes --help), the members that it sees through
gossip, and the nodes that it cannot connect to.

Identify the node by name, id, id prefix or gRPC address. The default is the first endpoint that
responds. kvctl queries the node directly, so it must be reachable from this machine.

-o json prints name, id, address, cluster_id, gossip_address, admin_address, zone, phase, version,
uptime_s, map_epoch, log_bytes, state_bytes, index_bytes (the key index's part of state_bytes),
space_level, free_bytes, total_bytes, low_bytes, store_dir, disk_hangs, sync_s, links_up, links_down,
replicas, members, history, settings (those that should be equal on all nodes) and, if the
certificate is invalid, certificate_problem.

Exit code 3 means that the cluster has no such node.`,
		Example: "  kvctl node status n1",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) > 1 {
				return exit.Usagef("usage: "+cmd.UseLine(), "%s takes at most one node", cmd.CommandPath())
			}
			return nil
		},
		ValidArgsFunction: completeClusterNodes(env),
		RunE: func(cmd *cobra.Command, args []string) error {
			detail, err := askNode(cmd.Context(), env, args)
			if err != nil {
				return err
			}
			return printNode(env.Out, detail)
		},
	}
}

// askNode asks the named node, or any.
func askNode(ctx context.Context, env *cmdenv.Env, named []string) (*nodeDetail, error) {
	to := env.Cluster.Endpoint(wire.Unsent)
	if len(named) > 0 {
		to = namedNode(env.Cluster, named[0], new(health.Node))
	}
	answer, err := admin.Call(ctx, to.Within(env.Timeout), admin.Conn.NodeStatus, &adminv1.NodeStatusRequest{})
	if err != nil {
		return nil, err
	}
	return detailOf(answer), nil
}

func detailOf(answer *adminv1.NodeStatusResponse) *nodeDetail {
	d := &nodeDetail{
		NodeRef: health.RefOf(answer.GetNode()), ClusterID: answer.GetClusterId(), GossipAddress: answer.GetNode().GetGossipAddress(),
		AdminAddress: answer.GetAdminAddress(), Zone: answer.GetNode().GetZone(), Phase: answer.GetPhase(),
		Version: answer.GetVersion(), Uptime: seconds(answer.GetUptimeUs()), MapEpoch: answer.GetMapEpoch(),
		LogBytes: answer.GetDisk().GetLogBytes(), StateBytes: answer.GetDisk().GetStateBytes(), IndexBytes: answer.GetDisk().GetIndexBytes(),
		Disk: health.DiskOf(answer.GetDisk()), Replicas: []nodeReplica{}, Members: []memberSummary{},
		Settings: answer.GetSharedSettings(), CertificateProblem: answer.GetCertificate().GetProblem(),
		History: health.NodeHistoryOf(answer.GetHistory()),
	}
	for _, told := range answer.GetReplicas() {
		r := nodeReplica{
			Shard: told.GetShard(), System: told.GetShard() == uint64(shardmap.SystemShard),
			Leader: told.GetLeaderNode(), NoQuorum: seconds(told.GetNoQuorumUs()),
		}
		r.ID, r.Node, r.NodeID = told.GetReplica(), d.Name, d.ID
		r.Update(told)
		d.Replicas = append(d.Replicas, r)
	}
	for _, m := range answer.GetMembers() {
		d.Members = append(d.Members, memberSummary{
			NodeRef: health.NodeRef{Name: m.GetName(), ID: m.GetNodeId(), Address: m.GetAddress()}, Alive: m.GetAlive(),
		})
	}
	names := map[string]health.NodeRef{}
	for _, m := range d.Members {
		names[m.ID] = m.NodeRef
	}
	var down []*adminv1.PeerLink
	for _, l := range answer.GetLinks() {
		if l.GetUp() {
			d.Links++
		} else {
			down = append(down, l)
		}
	}
	d.Broken = health.BrokenLinks(down, names)
	return d
}

func printNode(out *output.Printer, d *nodeDetail) error {
	if out.WantsJSON() {
		return out.JSON(d)
	}
	names := map[string]string{d.ID: d.Name}
	var seen []string
	for _, m := range d.Members {
		names[m.ID] = m.Name
		seen = append(seen, cmp.Or(m.Name, shardmap.NodeID(m.ID).Short()))
	}
	rows := []string{
		output.Fields("id", d.ID), output.Fields("cluster", cmp.Or(d.ClusterID, "-")), output.Fields("phase", d.Phase),
		output.Fields("address", d.Address), output.Fields("admin", cmp.Or(d.AdminAddress, "-")), output.Fields("gossip", cmp.Or(d.GossipAddress, "-")),
		output.Fields("zone", cmp.Or(d.Zone, "-")), output.Fields("version", d.Version), output.Fields("uptime", output.Age(d.Uptime)),
		output.Fields("map epoch", d.MapEpoch),
		output.Fields("on disk", fmt.Sprintf("%s logs, %s data", humanize.IBytes(d.LogBytes), humanize.IBytes(d.StateBytes))),
		output.Fields("space", diskSentence(d.Disk)), output.Fields("directory", cmp.Or(d.Dir, "-")),
		output.Fields("sees", cmp.Or(strings.Join(seen, " "), "nobody")),
	}
	if d.IndexBytes > 0 {
		rows = append(rows, output.Fields("key index", humanize.IBytes(d.IndexBytes)+" of the data"))
	}
	if d.History != nil {
		rows = append(rows, output.Fields("history", d.History))
	}
	if others := int(d.Links) + len(d.Broken); others > 0 {
		rows = append(rows, output.Fields("connected", fmt.Sprintf("to %d of %d other nodes", d.Links, others)))
	}
	for _, l := range d.Broken {
		rows = append(rows, output.Fields("not to", cmp.Or(l.Node, shardmap.NodeID(l.NodeID).Short())+": "+cmp.Or(output.OneLine("", l.Cause), "not tried yet")))
	}
	if d.CertificateProblem != "" {
		rows = append(rows, output.Fields("certificate", d.CertificateProblem))
	}
	for _, name := range slices.Sorted(maps.Keys(d.Settings)) {
		rows = append(rows, output.Fields("setting", "--"+name+" "+d.Settings[name]))
	}
	if err := out.Table("node\t"+d.Name, rows); err != nil {
		return err
	}
	fmt.Fprintln(out.Stdout)
	rows = nil
	for _, r := range d.Replicas {
		rows = append(rows, r.row(names))
	}
	return out.Table("SHARD\tREPLICA\tRAFT\tLEADER\tTERM\tAPPLIED\tCOMMIT\tLAST\tLOG\tQUEUED\tREQUESTS\tREADY\tPROBLEM", rows)
}

func (r nodeReplica) row(names map[string]string) string {
	ready := "yes"
	switch {
	case r.State == health.StateQuarantined:
		return output.Fields(r.Shard, r.ID, r.State, "-", "-", "-", "-", "-", "-", "-", "-", "no", output.OneLine("", r.Problem))
	case r.NoQuorum > 0:
		ready = fmt.Sprintf("no quorum for %.1f s", r.NoQuorum)
	case !r.Ready:
		ready = "not yet"
	}
	leader := "-"
	if r.Leader != "" {
		leader = cmp.Or(names[r.Leader], shardmap.NodeID(r.Leader).Short())
	}
	return output.Fields(r.Shard, r.ID, r.State, leader, r.Term, r.Applied, r.Commit, r.LastIndex, output.SizeOrDash(r.LogBytes),
		fmt.Sprintf("%d (%s)", r.Queued, humanize.IBytes(r.QueuedSize)), r.Requests, ready, output.OneLine("", r.Problem))
}

func seconds(micros uint64) float64 { return (time.Duration(micros) * time.Microsecond).Seconds() }

// diskSentence is diskCells for somebody who has room to read.
func diskSentence(d health.Disk) string {
	if d.Free == nil {
		return cmp.Or(d.Level, "-")
	}
	text := fmt.Sprintf("%s: %s free of %s, low below %s", cmp.Or(d.Level, "-"),
		humanize.IBytes(*d.Free), humanize.IBytes(d.Total), humanize.IBytes(d.LowAt))
	if d.FreeInodes != nil && *d.FreeInodes < 2*d.LowInodes {
		text += fmt.Sprintf("; %d inodes free, low below %d", *d.FreeInodes, d.LowInodes)
	}
	return text
}
