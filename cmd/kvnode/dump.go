package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/node/jobs/dump"
	"github.com/ringfort/ringfort/shardmap"
)

const dumpHelp = `Usage: kvnode dump --data-dir DIR --shard N > FILE
       kvnode dump --data-dir DIR --set-aside REPLICA > FILE

Print the keys of one replica of a stopped node, in the format of kvctl import. Use it to save the
data of a quarantined replica. The keys include the writes that are only in the replica's Raft log,
even if they were never acknowledged. If acknowledged writes may be missing, as with a damaged log,
the command prints the keys that it has and exits with 1.

--set-aside prints a replica in DIR/store/set-aside.
`

func runDump(args []string) int {
	flags := flag.NewFlagSet("kvnode dump", flag.ContinueOnError)
	flags.Usage = func() {}
	dir, shard := flags.String("data-dir", "", ""), flags.Uint64("shard", 0, "")
	setAside := flags.Uint64("set-aside", 0, "")
	switch err := flags.Parse(args); {
	case errors.Is(err, flag.ErrHelp):
		fmt.Print(dumpHelp)
		return exitOK
	case err != nil || *dir == "" || (*shard == 0) == (*setAside == 0) || flags.NArg() > 0:
		fmt.Fprint(os.Stderr, dumpHelp)
		return exitUsage
	case *setAside != 0:
		return dumpSetAside(*dir, shardmap.ReplicaID(*setAside))
	}
	summary, err := dump.Shard(os.Stdout, vfs.Default, *dir, shardmap.ShardID(*shard), time.Now())
	if err != nil {
		fmt.Fprintln(os.Stderr, "kvnode: the dump failed:", err)
		return exitCode(err)
	}
	fmt.Fprintf(os.Stderr, "dumped %d keys of shard %d as of log index %d\n", summary.Keys, *shard, summary.Applied)
	return exitOK
}

func dumpSetAside(dir string, replica shardmap.ReplicaID) int {
	keys, warnings, err := dump.SetAside(os.Stdout, vfs.Default, dir, replica, time.Now())
	if err != nil {
		fmt.Fprintln(os.Stderr, "kvnode: the dump failed:", err)
		return exitCode(err)
	}
	for _, warning := range warnings {
		fmt.Fprintf(os.Stderr, "warning: replica %d: %s\n", replica, warning)
	}
	fmt.Fprintf(os.Stderr, "dumped %d keys of replica %d\n", keys, replica)
	return exitOK
}
