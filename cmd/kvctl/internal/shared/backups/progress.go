package backups

import (
	"context"

	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
)

// WithProgress returns a context in which reading or deleting many objects of a location shows a progress bar.
func WithProgress(ctx context.Context, out *output.Printer) context.Context {
	return backup.WithProgress(ctx, func(what string, objects int) (add func(int), finish func()) {
		bar := out.NewBar(what, int64(objects), false)
		return bar.Add, bar.Finish
	})
}
