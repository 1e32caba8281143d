package mutants

// sentinels: where Redis Sentinel clients are sent (ADR 0068).
var sentinels = []Mutant{
	{
		Name:  "sentinel-ignores-partition",
		Bug:   "A node that is cut off keeps naming itself, and keeps its clients.",
		Edits: []Edit{{File: "node/resp/sentinel/monitor.go", Old: "if cutOff(t, shards) {", New: "if false {"}},
		Suite: []string{"sentinel"},
	},
	{
		Name:  "sentinel-gives-up-at-once",
		Bug:   "One slow check disconnects all clients of a node.",
		Edits: []Edit{{File: "node/resp/sentinel/monitor.go", Old: "failures+1 < downAfter", New: "false"}},
		Suite: []string{"sentinel"},
	},
}
