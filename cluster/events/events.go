package events

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/shardmap"
)

// Event is one entry of the event log. Its JSON form is the output of kvctl cluster events.
type Event struct {
	Number uint64    `json:"number"`
	Time   time.Time `json:"time"`
	Kind   string    `json:"kind"`
	Shard  uint64    `json:"shard,omitempty"`
	Node   string    `json:"node,omitempty"`
	To     string    `json:"to,omitempty"`
	Detail string    `json:"detail,omitempty"`
	Bytes  uint64    `json:"bytes,omitempty"` // sent to move a replica
}

// FromProto converts the response of the Events RPC.
func FromProto(all []*adminv1.Event) (events []Event) {
	for _, e := range all {
		events = append(events, Event{
			Number: e.GetNumber(), Time: time.UnixMicro(int64(e.GetUnixUs())).UTC(), Kind: e.GetKind(), Shard: e.GetShard(),
			Node: cmp.Or(e.GetNodeName(), shardmap.NodeID(e.GetNode()).Short()),
			To:   cmp.Or(e.GetToName(), shardmap.NodeID(e.GetToNode()).Short()), Detail: e.GetDetail(), Bytes: e.GetBytes(),
		})
	}
	return events
}

// String describes the event in one line.
func (e Event) String() string {
	text := e.Kind + " " + e.Node
	switch e.Kind {
	case "moved":
		text = fmt.Sprintf("shard %d: %s", e.Shard, e.route())
	case "failed":
		text = fmt.Sprintf("shard %d: %s failed and will be retried", e.Shard, e.route())
	case "draining":
		text = e.Node + " is being drained"
	case "undrained":
		text = e.Node + " can hold replicas again"
	case "cordoned":
		text = e.Node + " was cordoned"
	case "uncordoned":
		text = e.Node + " is no longer cordoned"
	case "slow":
		text = e.Node + " was marked as slow"
	case "not-slow":
		text = e.Node + " is no longer marked as slow"
	case "lost":
		text = e.Node + " was declared dead: its replicas are being replaced on other nodes"
	case "unreachable":
		text = e.Node + " became unreachable"
	case "returned":
		text = e.Node + " is reachable again"
	case "restarted":
		text = e.Node + " has restarted"
	case "split":
		text = fmt.Sprintf("shard %d was split", e.Shard)
	case "merged":
		text = fmt.Sprintf("shard %d was merged with its neighbour", e.Shard)
	case "recovery":
		text = fmt.Sprintf("shard %d: recovered from its surviving replica on %s", e.Shard, e.Node)
	case "diverged":
		text = fmt.Sprintf("shard %d: the replica on %s was quarantined", e.Shard, e.Node)
	case "inconsistent":
		text = fmt.Sprintf("shard %d: verification found that the replicas differ", e.Shard)
	case "consistent":
		text = fmt.Sprintf("shard %d: the replicas are equal again", e.Shard)
	case "rebuilt":
		text = fmt.Sprintf("shard %d: the replica on %s was rebuilt", e.Shard, e.Node)
	case "backup-scheduled":
		text = "the backup schedule was set"
	case "backup-unscheduled":
		text = "the backup schedule was removed"
	case "backup-failed":
		text = "the backup schedule failed on " + e.Node + " and will be retried"
	case "backup-recovered":
		text = "the backup schedule works again"
	case "reshard":
		text = "reshard"
	case "role":
		text = "the role of the cluster has changed"
	case "recreated":
		text = fmt.Sprintf("shard %d was recreated on %s", e.Shard, e.Node)
	case "setting":
		text = "a cluster setting was changed"
	case "quota":
		return oneLine(e.Detail) // it is a whole sentence
	case "factor":
		text = "the replication factor was changed"
	case "removed":
		text = e.Node + " was removed from the cluster"
	}
	if e.Bytes > 0 {
		text += ", " + humanize.IBytes(e.Bytes) + " sent"
	}
	if e.Detail != "" {
		text += " (" + oneLine(e.Detail) + ")"
	}
	return text
}

func oneLine(detail string) string { return strings.NewReplacer("\n", "; ", "\t", " ").Replace(detail) }

func (e Event) route() string {
	switch {
	case e.Node == "":
		return "new replica on " + e.To
	case e.To == "":
		return "replica removed from " + e.Node
	}
	return "replica moved from " + e.Node + " to " + e.To
}
