package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
)

// linkGraph has the broken links between reachable nodes. Nodes are indexes of Report.Nodes.
type linkGraph struct {
	report *Report
	nodes  []int
	broken map[[2]int]BrokenLink // by the node that cannot connect, and its peer
}

func (s *Report) linkGraph() linkGraph {
	g := linkGraph{report: s, broken: make(map[[2]int]BrokenLink)}
	index := make(map[string]int)
	for i, n := range s.Nodes {
		if n.Reachable {
			g.nodes, index[n.ID] = append(g.nodes, i), i
		}
	}
	for _, from := range g.nodes {
		for _, l := range s.Nodes[from].Broken {
			// A node without any link works only as long as those of the others to it last.
			if to, reachable := index[l.NodeID]; reachable && (l.requestFailed || l.Down >= passingLink || s.Nodes[from].Links == 0) {
				g.broken[[2]int{from, to}] = l
			}
		}
	}
	return g
}

func (g linkGraph) down(from, to int) bool {
	_, down := g.broken[[2]int{from, to}]
	return down
}

// linkProblems reports each broken link once, as part of a full, partial or one-way partition.
func (s *Report) linkProblems() (all []Problem) {
	g := s.linkGraph()
	if len(g.broken) == 0 {
		return nil
	}
	for _, group := range g.groups()[1:] {
		all = append(all, g.takeFull(group)...)
	}
	for {
		node, peers := g.mostSevered()
		if len(peers) == 0 {
			break
		}
		all = append(all, g.take([]int{node}, peers, "%s is disconnected from %s (partial partition)"))
	}
	for _, from := range g.nodes {
		all = append(all, g.oneWay(from)...)
	}
	return all
}

// groups returns the sets of nodes that intact links connect, the largest first.
func (g linkGraph) groups() (groups [][]int) {
	for left := slices.Clone(g.nodes); len(left) > 0; {
		group := []int{left[0]}
		left = left[1:]
		for i := 0; i < len(group); i++ {
			left = slices.DeleteFunc(left, func(n int) bool {
				intact := !g.down(group[i], n) && !g.down(n, group[i])
				if intact {
					group = append(group, n)
				}
				return intact
			})
		}
		slices.Sort(group)
		groups = append(groups, group)
	}
	slices.SortStableFunc(groups, func(a, b []int) int { return cmp.Compare(len(b), len(a)) })
	return groups
}

// severed returns the nodes with which a node has no link in either direction.
func (g linkGraph) severed(node int) []int {
	return slices.DeleteFunc(slices.Clone(g.nodes), func(n int) bool { return !g.down(node, n) || !g.down(n, node) })
}

func (g linkGraph) mostSevered() (node int, peers []int) {
	for _, n := range g.nodes {
		if of := g.severed(n); len(of) > len(peers) {
			node, peers = n, of
		}
	}
	return node, peers
}

// takeFull reports a group as cut off, unless all its links work in one direction. Some may appear
// to, because a node takes a while to notice a broken link.
func (g linkGraph) takeFull(group []int) []Problem {
	outside := func(n int) bool { return !slices.Contains(group, n) }
	if !slices.ContainsFunc(group, func(n int) bool { return slices.ContainsFunc(g.severed(n), outside) }) {
		return nil
	}
	format := "%s is cut off from %s (full partition)"
	if len(group) > 1 {
		format = "%s are cut off from %s (full partition)"
	}
	return []Problem{g.take(group, slices.DeleteFunc(slices.Clone(g.nodes), func(n int) bool { return !outside(n) }), format)}
}

// take removes the links between two sets of nodes from the graph, and reports them as one problem.
func (g linkGraph) take(side, others []int, format string) Problem {
	p := Problem{Code: LinkDown, What: fmt.Sprintf(format, g.labels(side), g.labels(others))}
	var cause string
	for _, a := range side {
		for _, b := range others {
			for _, ends := range [][2]int{{a, b}, {b, a}} {
				l := g.broken[ends]
				if hint := linkAdvice(l.reason, g.labels(ends[:1]), g.labels(ends[1:])); p.Hint == "" && hint != "" {
					p.Hint, cause = hint, l.Cause
					if l.connects() {
						p.What = fmt.Sprintf(unreliable, g.labels(side), g.labels(others))
					}
				}
				cause = cmp.Or(cause, l.Cause)
				delete(g.broken, ends)
			}
		}
	}
	if cause != "" {
		p.What += ": " + oneLine(cause)
	}
	p.Hint = cmp.Or(p.Hint, "check the network and firewall between "+g.labels(side)+" and the other nodes, including the MTU") +
		"; these nodes are running, so do not recover, replace or restart anything until the links are repaired"
	for _, n := range slices.Concat(side, others) {
		p.Nodes = append(p.Nodes, g.report.Nodes[n].ID)
	}
	return p
}

// oneWay reports the remaining links of a node, with one problem for each reason.
func (g linkGraph) oneWay(from int) (all []Problem) {
	var firsts []BrokenLink
	peers := make(map[adminv1.LinkReason][]int)
	for _, to := range g.nodes {
		if l, down := g.broken[[2]int{from, to}]; down {
			if peers[l.reason] == nil {
				firsts = append(firsts, l)
			}
			peers[l.reason] = append(peers[l.reason], to)
		}
	}
	n := g.report.Nodes[from]
	for _, l := range firsts {
		others := g.labels(peers[l.reason])
		p := Problem{
			Code: LinkDown, Nodes: []string{n.ID}, Hint: linkAdvice(l.reason, n.Label(), others),
			What: fmt.Sprintf("%s cannot connect to %s: %s (one-way)", n.Label(), others, oneLine(l.Cause)),
		}
		if l.connects() {
			p.What = fmt.Sprintf(unreliable+": %s", n.Label(), others, oneLine(l.Cause))
		}
		if l.Cause == "" {
			p.What = fmt.Sprintf("%s has not connected to %s yet", n.Label(), others)
		}
		if n.Links == 0 {
			p.Hint = strings.TrimPrefix(p.Hint+"; ", "; ") + "do not restart other nodes until " + n.Label() + " can connect to the others"
		}
		p.Hint = cmp.Or(p.Hint, "check the network and firewall between "+n.Label()+" and "+others+", including the MTU")
		all = append(all, p)
	}
	return all
}

// linkAdvice is advice for a node that is known to respond to others.
func linkAdvice(reason adminv1.LinkReason, from, to string) string {
	if reason == adminv1.LinkReason_LINK_REASON_NO_ANSWER {
		return ""
	}
	return advice(reason, from, to)
}

func (g linkGraph) labels(nodes []int) string {
	labels := make([]string, len(nodes))
	for i, n := range nodes {
		labels[i] = g.report.Nodes[n].Label()
	}
	return nodeList(labels)
}

// nodeList names a few nodes and counts the rest, so that a message fits on a line.
func nodeList(labels []string) string {
	const named = 4
	switch last := len(labels) - 1; {
	case last < 1:
		return strings.Join(labels, "")
	case last > named:
		return fmt.Sprintf("%s and %d other nodes", strings.Join(labels[:named], ", "), len(labels)-named)
	default:
		return strings.Join(labels[:last], ", ") + " and " + labels[last]
	}
}

// Disconnected returns the IDs of the reachable nodes that are at an end of a broken link.
func (s *Report) Disconnected() map[string]bool {
	ids := make(map[string]bool)
	for ends := range s.linkGraph().broken {
		ids[s.Nodes[ends[0]].ID], ids[s.Nodes[ends[1]].ID] = true, true
	}
	return ids
}

// mayRun reports whether a node is unreachable without any sign that its process has ended. A
// machine that is switched off looks the same as one behind a partition.
func (s *Report) mayRun(n Node) bool {
	taken := n.reason == adminv1.LinkReason_LINK_REASON_OTHER_NODE || n.reason == adminv1.LinkReason_LINK_REASON_OTHER_CLUSTER
	return !n.Reachable && !n.refused && !taken && s.heirOf(n) == ""
}

// Unconfirmed names the nodes that have a replica of a shard without a leader and may be running
// out of reach. It returns "" if there are none.
func (s *Report) Unconfirmed() string {
	holders := make(map[string]bool)
	for _, shard := range s.Shards {
		for _, r := range shard.Replicas {
			holders[r.NodeID] = holders[r.NodeID] || shard.Leader == nil
		}
	}
	var labels []string
	for _, n := range s.Nodes {
		if holders[n.ID] && s.mayRun(n) {
			labels = append(labels, n.Label())
		}
	}
	return nodeList(labels)
}

// unlessPartitioned returns the advice for a repair that loses data, or a warning in its place if
// the nodes that it would give up may be serving.
func (s *Report) unlessPartitioned(repair string) string {
	if nodes := s.Unconfirmed(); nodes != "" {
		return nodes + " may be running behind a network partition: check the status from that side, " +
			"and follow docs/operate/repair.md only after you have confirmed that they are stopped"
	}
	return repair
}

// minorityView warns that most of the cluster could not be asked.
func (s *Report) minorityView() []Problem {
	var ids, labels []string
	unknown := 0
	for _, n := range s.Nodes {
		if n.Reachable {
			ids, labels = append(ids, n.ID), append(labels, n.Label())
		} else if s.heirOf(n) == "" {
			unknown++
		}
	}
	if len(ids) == 0 || unknown < len(ids) {
		return nil
	}
	hint := "if the other nodes are running, they may still serve; run kvctl cluster status from a machine that reaches them"
	if len(s.Shards) > 0 && len(s.away()) == 0 {
		hint = "no shard has a replica on the other nodes; if a recovery gave them up, make sure that they are stopped, " +
			"because any writes that they accept are discarded"
	}
	return []Problem{{
		Code: MinorityView, Nodes: ids,
		What: fmt.Sprintf("this is only the view of %s, because no other node could be reached", nodeList(labels)),
		Hint: hint,
	}}
}
