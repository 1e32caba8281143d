// Command pause waits until it is told to stop. The container image has it so that
// deploy/compose.yaml can keep the nodes' shared network alive without a second image.
package main

import (
	"os"
	"os/signal"
	"syscall"
)

func main() {
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, os.Interrupt, syscall.SIGTERM)
	<-stop
}
