package mutants

// flowControl: what keeps leaders within the rate that their replicas can absorb.
var flowControl = []Mutant{
	{
		Name:  "followers-cannot-slow-a-leader",
		Bug:   "A leader ignores its followers' budgets, so they decline entries and clients switch between full speed and rejection (FC1).",
		Edits: []Edit{{File: "raftstore/flowcontrol.go", Old: "if p.WriteBudget == 0 || !answers(p) {", New: "if true {"}},
		Suite: []string{"rules"},
	},
	{
		Name:  "resolutions-wait-for-the-pacer",
		Bug:   "The steps that release locks wait behind paced puts, or are rejected with them (FC2).",
		Edits: []Edit{{File: "raftstore/flowcontrol.go", Old: "takesSpace(op.Kind) && !op.Releases()", New: "takesSpace(op.Kind)"}},
		Suite: []string{"rules"},
	},
	{
		Name:  "slow-follower-throttles-the-shard",
		Bug:   "No follower is ever exempt, so one failing disk slows every shard on it (FC3).",
		Edits: []Edit{{File: "raftstore/flowcontrol.go", Old: "len(others)+1 > set.voters/2", New: "len(others) > set.voters"}},
		Suite: []string{"slow-follower"},
	},
	{
		Name:  "exempt-follower-takes-everything",
		Bug:   "An exempt follower accepts entries beyond its budget until its database nears a stall (FC3).",
		Edits: []Edit{{File: "raftstore/admission.go", Old: " && !s.flow.declines(shardmap.ShardID(group), bytes)", New: ""}},
		Suite: []string{"slow-follower"},
	},
}
