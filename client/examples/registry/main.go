// Command registry shows a service registry. Each instance announces itself with an ephemeral key and
// keeps a mirror of all instances. The code to copy is in registry.go.
//
// Run it from the root of the repository, in several terminals with different addresses:
//
//	make cluster
//	go run ./client/examples/registry -address 10.0.0.1:8080
//
// Each prints the instances whenever they change. One that you stop with Ctrl-C disappears at once,
// and one that you kill disappears after ten seconds.
//
// To use another cluster, pass -target kv://host:port.
package main

import (
	"context"
	"flag"
	"log"
	"os"
	"os/signal"
	"syscall"

	"github.com/ringfort/ringfort/client"
)

func main() {
	target := flag.String("target", "kv://127.0.0.1:7401", "endpoints of the cluster")
	service := flag.String("service", "api", "name of the service")
	address := flag.String("address", "127.0.0.1:8080", "address that this instance announces")
	flag.Parse()
	if err := run(*target, *service, *address); err != nil {
		log.Fatal(err)
	}
}

func run(target, service, address string) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	c, err := client.Open(ctx, target)
	if err != nil {
		return err
	}
	defer c.Close() // deletes the ephemeral key

	self, err := Announce(ctx, c, service, address)
	if err != nil {
		return err
	}
	go func() { // the registration ends at the latest when the client closes
		<-self.Done()
		stop()
	}()
	instances := Discover(c, service)
	defer instances.Close()
	for update, err := range instances.Updates(ctx) {
		switch {
		case ctx.Err() != nil:
		case err != nil:
			return err
		case update.Stale != nil:
			log.Printf("the list may be stale: %v", update.Stale)
		default:
			log.Printf("instances: %q", Addresses(update.Snapshot))
		}
	}
	return self.Err() // nil unless another process has announced the same address
}
