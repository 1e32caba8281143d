package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"
)

var commands = map[string]func(ctx context.Context, args []string) error{
	"compare":      runCompare,
	"connections":  runConnections,
	"cache":        runCache,
	"redis":        runRedisBenchmark,
	"collections":  runCollections,
	"txn":          runTxn,
	"table":        runTable,
	"large":        runLarge,
	"ephemeral":    runEphemeral,
	"scale":        runScale,
	"turns":        runShortTurns,
	"backups":      runBackups,
	"idle":         runIdle,
	"ttl":          runTTL,
	"namespaces":   runNamespaces,
	"stalls":       runStalls,
	"stability":    runStability,
	originCommand:  runOriginReader,
	limitedCommand: runLimited,
	echoCommand:    runEchoServer,
}

func main() {
	name, args := "compare", os.Args[1:]
	if len(args) > 0 && !strings.HasPrefix(args[0], "-") {
		name, args = args[0], args[1:]
	}
	run, ok := commands[name]
	if !ok {
		note("peers: %q is not one of table, compare, connections, cache, redis, collections, txn, large, ephemeral, scale, turns, backups, idle, ttl, namespaces, stalls, stability", name)
		os.Exit(2)
	}
	// No signal that can be handled may end the process before the servers are stopped.
	signal.Ignore(syscall.SIGPIPE)
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT)
	defer stop()
	if err := run(ctx, args); err != nil {
		note("peers: %v", err)
		os.Exit(1)
	}
}

// note reports progress on standard error, apart from the tables.
func note(format string, args ...any) { fmt.Fprintf(os.Stderr, format+"\n", args...) }

// parse parses the flags and exits with 2 if they or check find a problem.
func parse(f *flag.FlagSet, args []string, check func() error) {
	_ = f.Parse(args) // It exits on an error.
	err := errors.Join(require(f.NArg() == 0, "unexpected argument "+f.Arg(0)), check())
	if err != nil {
		note("%s: %v", f.Name(), err)
		os.Exit(2)
	}
}

func require(ok bool, problem string) error {
	if ok {
		return nil
	}
	return errors.New(problem)
}
