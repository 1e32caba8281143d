package tables

import (
	"cmp"

	"github.com/ringfort/ringfort/cluster/events"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/clusterops"
)

// PrintPlan prints the steps of a placement plan.
func PrintPlan(out *output.Printer, steps []clusterops.PlanStep) error {
	var rows []string
	for _, s := range steps {
		to, why := s.To, events.MoveReason(s.Reason)
		switch {
		case s.State == "stuck" && s.Reason != admin.LostQuorum && s.Reason != admin.LostReplicas:
			to = "no node can take it"
		case s.Reason == "finish" && s.To == "":
			why = "the shard does not need this replica"
		}
		rows = append(rows, output.Fields(s.Shard, cmp.Or(s.From, "-"), cmp.Or(to, "-"), s.State, why, s.Progress()))
	}
	return out.Table("SHARD\tFROM\tTO\tSTATE\tWHY\tSENT", rows)
}
