package keyspace

import (
	"context"

	"github.com/dustin/go-humanize"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
)

// DeleteRange deletes keys with a progress bar, and returns how many it has deleted.
func DeleteRange(ctx context.Context, out *output.Printer, c *client.Client, keys client.Keys) (uint64, error) {
	const parts = 1000
	bar := out.NewBar("deleting", parts, false)
	shown := 0
	deleted, err := c.DeleteRange(ctx, keys, func(p client.DeleteProgress) {
		now := int(p.Fraction * parts)
		bar.Add(now - shown)
		shown = now
	})
	bar.Finish()
	if err != nil {
		out.Note("%s keys were deleted before the error", humanize.Comma(int64(deleted)))
	}
	return deleted, err
}
