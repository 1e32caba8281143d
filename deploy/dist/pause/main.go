// Command pause runs the command in its arguments, if there is one, and then waits until it is told to
// stop. It exits with 1 if the command fails. The container image has it so that deploy/compose.yaml
// can keep containers alive without a second image.
package main

import (
	"context"
	"log"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
)

func main() {
	stopped, cancel := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer cancel()
	if args := os.Args[1:]; len(args) > 0 {
		cmd := exec.CommandContext(stopped, args[0], args[1:]...)
		cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
		if err := cmd.Run(); err != nil && stopped.Err() == nil {
			log.Fatalf("%s: %v", cmd, err)
		}
	}
	<-stopped.Done()
}
