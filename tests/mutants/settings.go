package mutants

// clusterSettings break what makes a change of a setting safe (ADR 0038).
var clusterSettings = []Mutant{
	{
		Name: "setting-is-not-validated",
		Bug:  "Any value is stored as a cluster setting.",
		Edits: []Edit{{
			File: "node/settings/service.go",
			Old:  "return config.Normalize(req.GetName(), req.GetValue())",
			New:  "return req.GetValue(), config.CheckLiveName(req.GetName())",
		}},
		Suite: []string{"services"},
	},
	{
		Name: "setting-misses-a-returning-node",
		Bug:  "A node applies settings only when it starts or is asked for them.",
		Edits: []Edit{{
			File: "node/settings/live.go",
			Old:  "changed := nextMap()\n\t\tl.Refresh()",
			New:  "changed := nextMap()",
		}},
		Suite: []string{"services"},
	},
	{
		Name: "election-timeout-changes-at-once",
		Bug:  "Followers stop waiting before their leader sends heartbeats faster.",
		Edits: []Edit{{
			File: "raftstore/electiontimer/setting.go",
			Old:  "Wait: max(before.Wait, wanted)",
			New:  "Wait: wanted",
		}},
		Suite: []string{"services"},
	},
	{
		Name: "election-timeout-misses-the-leader",
		Bug:  "A leader still steps down after the timeout that it started with.",
		Edits: []Edit{{
			File: "raftstore/electiontimer/raft.go",
			Old:  "config.LeaderLeaseTimeout = t.Lease",
			New:  "config.LeaderLeaseTimeout = min(config.LeaderLeaseTimeout, t.Lease)",
		}},
		Suite: []string{"services"},
	},
}
