package mutants

// flowControl: what keeps leaders within the rate that their replicas can absorb.
var flowControl = []Mutant{
	{
		Name:  "followers-cannot-slow-a-leader",
		Bug:   "A leader ignores its followers' budgets, so they decline entries and clients switch between full speed and rejection (FC1).",
		Edits: []Edit{{File: "raftstore/admission/flow/followers.go", Old: "if p.WriteBudget == 0 || !s.answers(p) {", New: "if true {"}},
		Suite: []string{"rules"},
	},
	{
		Name:  "resolutions-wait-for-the-pacer",
		Bug:   "The steps that release locks wait behind paced puts, or are rejected with them (FC2).",
		Edits: []Edit{{File: "raftstore/admission/replica.go", Old: "effectOfForm(&ops[i]) > most", New: "effectOfForm(&ops[i]) > most || ops[i].Releases()"}},
		Suite: []string{"rules"},
	},
	{
		Name:  "slow-follower-throttles-the-shard",
		Bug:   "No follower is ever exempt, so one failing disk slows every shard on it (FC3).",
		Edits: []Edit{{File: "raftstore/admission/flow/followers.go", Old: "Spare: !p.Needed", New: "Spare: false"}},
		Suite: []string{"slow-follower"},
	},
	{
		Name:  "exempt-follower-takes-everything",
		Bug:   "An exempt follower accepts entries beyond its budget until its database nears a stall (FC3).",
		Edits: []Edit{{File: "raftstore/admission/flow/gate.go", Old: " && g.opts.Intake.Takes(a.At, a.Bytes)", New: ""}},
		Suite: []string{"slow-follower"},
	},
	{
		Name:  "needed-follower-keeps-its-budget",
		Bug:   "A slow follower declines entries although the quorum needs it, so its shard commits nothing (FC4).",
		Edits: []Edit{{File: "raftstore/transport/guard.go", Old: "m.Needed = f.progress.Needed", New: "m.Needed = false"}},
		Suite: []string{"liveness", "rules"},
	},
	{
		Name:  "needed-follower-applies-at-once",
		Bug:   "A needed follower hands its whole backlog to the apply loop, which fills memory and blocks its appends (FC4).",
		Edits: []Edit{{File: "raftstore/transport/pacing.go", Old: "return min(limit, commit),", New: "return commit,"}},
		Suite: []string{"rules"},
	},
	{
		Name:  "watchdog-deposes-a-waiting-leader",
		Bug:   "A leader steps down while the follower that it needs catches up, which stops reads too (FC4).",
		Edits: []Edit{{File: "raftstore/watchdog/watchdog.go", Old: " || c.group.Role().QuorumCatchesUp(c.moved)", New: ""}},
		Suite: []string{"rules"},
	},
}
