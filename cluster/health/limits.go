package health

import "fmt"

func (n Node) limitProblems() (all []Problem) {
	for _, refused := range []struct{ what, reason string }{{"scans", n.refusedScans}, {"watches", n.refusedWatches}} {
		if refused.reason != "" {
			all = append(all, Problem{
				Code: LimitReached,
				What: fmt.Sprintf("%s has refused %s in the last minute: %s", n.Label(), refused.what, oneLine(refused.reason)),
				Hint: "look for an application that leaks " + refused.what + ", or add nodes (docs/operate/overload.md)",
			})
		}
	}
	if n.refusedCommands != "" {
		all = append(all, Problem{
			Code: LimitReached,
			What: fmt.Sprintf("%s keeps refusing Redis commands as too large, most recently %s", n.Label(), oneLine(n.refusedCommands)),
			Hint: "a queue may be stuck behind its backlog; work that off in batches (docs/redis/backlogs.md)",
		})
	}
	return all
}
