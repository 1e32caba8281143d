package mutants

// repairRates: what lets a repair go fast, and what holds it back.
var repairRates = []Mutant{
	{
		Name: "explicit-rate-exceeded",
		Bug:  "A repair exceeds a snapshot-rate that the operator has set (SN10).",
		Edits: []Edit{{
			File: "raftstore/snapshot/limiter.go",
			Old:  "if !l.mu.elastic || l.firstRepairLocked() == nil {",
			New:  "if l.firstRepairLocked() == nil {",
		}},
		Suite: []string{"snapshot"},
	},
	{
		Name: "move-as-fast-as-a-repair",
		Bug:  "An ordinary move exceeds the default rate (SN10).",
		Edits: []Edit{{
			File: "raftstore/snapshot/limiter.go",
			Old:  "if !l.mu.elastic || l.firstRepairLocked() == nil {",
			New:  "if !l.mu.elastic {",
		}},
		Suite: []string{"snapshot"},
	},
	{
		Name: "waiting-transfer-starves",
		Bug:  "A transfer sends nothing while a repair goes first, so its receiver gives up (SN11).",
		Edits: []Edit{{
			File: "raftstore/snapshot/transfers.go",
			Old:  "maxYield = 2 * time.Second",
			New:  "maxYield = time.Hour",
		}},
		Suite: []string{"snapshot"},
	},
	{
		Name: "repair-ignores-latency",
		Bug:  "A repair keeps its speed although clients with a fixed rate wait longer (SN12).",
		Edits: []Edit{{
			File: "raftstore/snapshot/headroom/clients.go",
			Old:  "return min(c.byLatency, c.byRate)",
			New:  "return c.byRate",
		}},
		Suite: []string{"headroom"},
	},
	{
		Name: "repair-ignores-client-rate",
		Bug:  "A repair keeps its speed although clients are delayed outside the node (SN12).",
		Edits: []Edit{{
			File: "raftstore/snapshot/headroom/clients.go",
			Old:  "return min(c.byLatency, c.byRate)",
			New:  "return c.byLatency",
		}},
		Suite: []string{"headroom"},
	},
	{
		Name: "baseline-at-full-speed",
		Bug:  "The baseline is measured while repairs go fast, so their harm counts as normal (SN12).",
		Edits: []Edit{{
			File: "raftstore/snapshot/headroom/governor.go",
			Old:  "if w.Calm() {",
			New:  "if false {",
		}},
		Suite: []string{"headroom"},
	},
	{
		Name: "repair-ignores-silence",
		Bug:  "A repair keeps its speed although a node answers late or is strained (SN12).",
		Edits: []Edit{{
			File: "raftstore/snapshot/headroom/governor.go",
			Old:  "n.responsive.adjust(1)",
			New:  "n.responsive.adjust(0)",
		}},
		Suite: []string{"headroom"},
	},
}
