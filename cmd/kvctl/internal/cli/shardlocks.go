package cli

// tornTransactions is the warning for a data shard that loses writes in a repair.
const tornTransactions = "warning: a cross-shard transaction may be left partly applied, because the other shards keep their part of it; " +
	"check data that must agree across shards (docs/operate/repair.md)"
