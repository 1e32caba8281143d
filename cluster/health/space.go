package health

import (
	"fmt"
	"strings"

	"github.com/dustin/go-humanize"
)

// SpaceNeeded says how much more space the nodes that are short of it need, and how many more nodes
// would free that space. It is empty if no node is short of space.
//
// The number of nodes is an estimate. It supposes that the data spreads evenly, and that new nodes
// have room for their share.
func (s *Report) SpaceNeeded() string {
	var data uint64
	for _, n := range s.Nodes {
		data += n.StateBytes
	}
	var needs []string
	nodes, otherFiles := 0, false
	for _, n := range s.Nodes {
		lacking := n.lackingBytes()
		if lacking == 0 {
			continue
		}
		needs = append(needs, humanize.IBytes(lacking)+" on "+n.Label())
		if n.StateBytes <= lacking {
			otherFiles = true
			continue
		}
		room := n.StateBytes - lacking
		nodes = max(nodes, int((data+room-1)/room))
	}
	if len(needs) == 0 {
		return ""
	}
	text := "nodes are short of disk space: free or add " + strings.Join(needs, ", ")
	switch more := nodes - s.servingNodes(); {
	case otherFiles:
		return text + "; more nodes would not help, because replicas take less space than that"
	case more > 1:
		return fmt.Sprintf("%s, or add about %d more nodes", text, more)
	case more == 1:
		return text + ", or add about 1 more node"
	}
	return text + "; the other nodes have room, so spread the data with kvctl shard split or kvctl shard move"
}

// lackingBytes is how much more free space a low or critical disk needs to be ok again, which takes
// a quarter more than the threshold.
func (d Disk) lackingBytes() uint64 {
	if d.Free == nil || d.Level != spaceLow && d.Level != spaceCritical {
		return 0
	}
	wanted := d.LowAt + d.LowAt/4
	return wanted - min(wanted, *d.Free)
}
