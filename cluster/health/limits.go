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
	return all
}
