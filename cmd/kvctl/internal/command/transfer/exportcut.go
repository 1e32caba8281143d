package transfer

import (
	"cmp"
	"context"
	"errors"
	"os"
	"os/signal"
	"syscall"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/backups"
	"github.com/ringfort/ringfort/internal/clienthooks"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// readCut exports all shards at one moment, from a cut like that of a backup (BK5).
func (x *exporter) readCut(ctx context.Context, args []string) error {
	keys, err := x.flags.cutKeys(args)
	if err != nil {
		return err
	}
	if output.Direct(x.env.Out.Stdout) == os.Stdout { // a reader such as head must not kill kvctl before it releases the cut
		signal.Ignore(syscall.SIGPIPE)
	}
	cluster := backups.NewCluster(x.env)
	cluster.ForExport, cluster.AllowReplaced = true, x.flags.allowReplaced
	cut, err := cluster.Cut(ctx)
	if err != nil {
		return explainCut(ctx, err)
	}
	defer cluster.End(cut.GetCut())
	x.report = func() { x.env.Out.Note("token: %s", tokenOfCut(cut)) }

	var moment time.Time // in the time of the shard that is being read
	items := func(yield func(client.Item, error) bool) {
		for page, err := range cluster.Pages(ctx, cut, keys) {
			if err != nil {
				yield(client.Item{}, explainCut(ctx, err))
				return
			}
			moment = time.UnixMicro(int64(page.GetShardTimeUs()))
			x.ephemeral += int64(page.GetEphemeralKeys())
			for _, record := range page.GetRecords() {
				if !yield(itemOfRecord(record), nil) {
					return
				}
			}
		}
	}
	return x.write(items, func(item client.Item) time.Duration { return max(time.Millisecond, item.Expires.Sub(moment)) })
}

// cutKeys returns the selection, which is nil for all databases.
func (f exportFlags) cutKeys(args []string) (*adminv1.CutKeys, error) {
	if f.database.Number == database.All {
		return nil, nil
	}
	from, badFrom := f.Decode("--from", f.From)
	to, badTo := f.Decode("--to", f.To)
	if len(args) > 0 {
		from, badFrom = f.Decode("PREFIX", args[0])
		to = database.PrefixEnd(from)
	}
	return &adminv1.CutKeys{Database: uint32(f.database.Number), From: []byte(from), To: []byte(to)}, cmp.Or(badFrom, badTo)
}

// itemOfRecord returns as much of an item as exportLines needs.
func itemOfRecord(r *adminv1.CutRecord) client.Item {
	item := client.Item{Key: string(r.GetKey()), Value: r.GetValue()}
	if r.GetExpires() != 0 {
		item.Expires = time.UnixMicro(int64(r.GetExpires()))
	}
	if r.GetPage() {
		item.Collection = &client.Collection{}
	}
	return item
}

func tokenOfCut(cut *adminv1.CreateCutResponse) client.Token {
	versions := make(map[shardmap.Arc]uint64)
	for _, s := range cut.GetShards() {
		versions[shardmap.Arc{From: shardmap.Slot(s.GetFrom()), To: shardmap.Slot(s.GetTo())}] = s.GetVersion()
	}
	return clienthooks.Position(cut.GetClusterId(), versions).(client.Token)
}

// explainCut adds a hint to the errors that a scan would not have.
func explainCut(ctx context.Context, err error) error {
	var hint string
	switch {
	case errors.Is(err, kverr.Denied):
		hint = "this export needs a role with --may backup"
	case errors.Is(err, kverr.Conflict):
		hint = "retry later, or wait longer with --timeout"
	case errors.Is(err, kverr.NoSpace):
		hint = "free disk space, or export as a user who may read the keys"
	default:
		return err
	}
	return &exit.Error{Code: exit.Code(ctx, err), Err: err, Hint: hint}
}
