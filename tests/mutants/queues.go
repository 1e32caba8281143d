package mutants

// queues: what the queue workload has to report as lost, duplicated and reordered elements.
var queues = []Mutant{
	{
		Name:  "queue-pop-is-repeated",
		Bug:   "A retried pop takes another element, and the first one is lost.",
		Edits: []Edit{skipRequestTable("Pops")},
		Suite: []string{"queue-sim"},
	},
	{
		Name:  "queue-push-is-repeated",
		Bug:   "A retried push adds its element again.",
		Edits: []Edit{skipRequestTable("Adds")},
		Suite: []string{"queue-sim"},
	},
	{
		Name:  "queue-waiter-takes-newest",
		Bug:   "BLPOP takes the newest element, which overtakes the others.",
		Edits: []Edit{{File: "node/resp/command/blocking.go", Old: `blockingPop("lpop")`, New: `blockingPop("rpop")`}},
		Suite: []string{"queue-sim"},
	},
	{
		Name:  "script-discards-later-replies",
		Bug:   "After one call as a statement, the replies that a script uses are not validated either (RP4).",
		Edits: []Edit{{File: "node/resp/script/lib_redis.go", Old: "f.discards = f.noResults", New: "f.discards = f.discards || f.noResults"}},
		Suite: []string{"script-replies"},
	},
}

// skipRequestTable applies every attempt of the commands that have a flag of package collection.
func skipRequestTable(flag string) Edit {
	const numbered = "numbered := op.Request.Number != 0"
	return Edit{
		File: "raftstore/state/machine.go", Old: numbered,
		New: numbered + " && (op.Kind != OpCollection || collection.FlagsOf(op.Value)&collection." + flag + " == 0)",
	}
}
