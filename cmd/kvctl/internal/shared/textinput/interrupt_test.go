package textinput

import (
	"context"
	"errors"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
)

func TestInterruptibleReadsEverything(t *testing.T) {
	input, output, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer input.Close()
	go func() {
		_, _ = output.WriteString(strings.Repeat("x", 100_000))
		output.Close()
	}()
	all, err := io.ReadAll(Interruptible(t.Context(), input))
	if err != nil || len(all) != 100_000 {
		t.Errorf("%d bytes, %v", len(all), err)
	}
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(exit.ErrInterrupted)
	if _, err := io.ReadAll(Interruptible(ctx, strings.NewReader("x"))); !errors.Is(err, exit.ErrInterrupted) {
		t.Error(err)
	}
}
