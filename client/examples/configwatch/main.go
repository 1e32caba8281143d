// Command configwatch shows how to keep a local copy of the keys under a prefix with package mirror,
// which takes care of deletions, expirations, outages and compacted history.
//
// Run it from the root of the repository:
//
//	make cluster
//	go run ./client/examples/configwatch
//
// It prints the settings and then every change until you press Ctrl-C. In another terminal, try:
//
//	bin/kvctl put config/log-level debug
//	bin/kvctl put config/banner "back soon" --ttl 5s
//	bin/kvctl del config/log-level
//
// To use another cluster, pass -target kv://host:port.
package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"log"
	"os"
	"os/signal"
	"syscall"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/mirror"
)

func main() {
	target := flag.String("target", "kv://127.0.0.1:7401", "endpoints of the cluster")
	prefix := flag.String("prefix", "config/", "prefix of the keys to follow")
	flag.Parse()
	if err := run(*target, *prefix); err != nil {
		log.Fatal(err)
	}
}

func run(target, prefix string) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	c, err := client.Open(ctx, target)
	if err != nil {
		return err
	}
	defer c.Close()

	// The rest of an application would read its settings with settings.Get.
	settings := mirror.New(c, client.Prefix(prefix))
	defer settings.Close()
	for update, err := range settings.Updates(ctx) {
		if ctx.Err() != nil {
			break
		}
		if err != nil {
			return err
		}
		report(os.Stdout, update)
	}
	return nil
}

func report(out io.Writer, update mirror.Update) {
	for _, change := range update.Changes {
		if change.New == nil {
			fmt.Fprintf(out, "%s was removed\n", change.Key)
		} else {
			fmt.Fprintf(out, "%s = %q\n", change.Key, change.New.Value)
		}
	}
	if update.Stale != nil {
		fmt.Fprintf(out, "the settings may be stale: %v\n", update.Stale)
	} else if len(update.Changes) == 0 {
		fmt.Fprintln(out, "the settings are current")
	}
}
