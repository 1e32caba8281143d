package health

import "fmt"

// SlowPart names the cause of a node's mark for people.
func (n Node) SlowPart() string {
	if n.Slow == "cpu" {
		return "CPU"
	}
	return n.Slow
}

func (n Node) slowProblems() []Problem {
	if n.Slow == "" {
		return nil
	}
	if n.Slow == "network" {
		return []Problem{{
			Code: NodeSlow,
			What: "leaders are kept off " + n.Label() + " because its network has been slow",
			Hint: "look for packet loss or too little bandwidth at its machine (docs/operate/network.md#slow-links)",
		}}
	}
	return []Problem{{
		Code: NodeSlow,
		What: fmt.Sprintf("leaders are kept off %s because its %s has been slow: its timers are now %.0f ms late, and a sync takes %.0f ms",
			n.Label(), n.SlowPart(), n.Lateness*1000, n.Sync*1000),
		Hint: "check its machine; it may lead again once it has kept up for a while (docs/operate/nodes.md#slow-nodes)",
	}}
}
