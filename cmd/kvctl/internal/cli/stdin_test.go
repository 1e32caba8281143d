package cli

import (
	"context"
	"errors"
	"io"
	"os"
	"testing"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdtest"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/textinput"
)

// The first interrupt ends a command that waits for its standard input.
func TestInterruptEndsReadingOfStdin(t *testing.T) {
	input, output, err := os.Pipe() // nothing comes, and no end either
	if err != nil {
		t.Fatal(err)
	}
	defer input.Close()
	defer output.Close()
	ctx, cancel := context.WithCancelCause(t.Context())
	done := make(chan int)
	go func() {
		done <- Run(ctx, System{
			Args: []string{"put", "x", "-", "--endpoints", "127.0.0.1:1"}, Stdin: input, Stdout: io.Discard, Stderr: io.Discard,
			Getenv: func(string) string { return "" },
		})
	}()
	cancel(exit.ErrInterrupted)
	if code := <-done; code != exit.Interrupted {
		t.Errorf("put: exit code %d", code)
	}
	env := cmdtest.NewEnv(io.Discard, io.Discard, nil)
	env.Stdin = input
	if _, err := textinput.Open(ctx, env, "the records", "-", ""); !errors.Is(err, exit.ErrInterrupted) {
		t.Errorf("import: %v", err)
	}
}
