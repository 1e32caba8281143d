package executor

import (
	"context"

	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/data/kvserver"
)

// channelDatabase has the permissions for channels. All databases share the channels, so using the selected
// one would let a user with any database of its own read everyone's messages.
const channelDatabase database.Number = 0

// AuthorizeChannel checks a pub/sub channel against the caller's permissions for the key of the same name.
func (e *Executor) AuthorizeChannel(ctx context.Context, verb kvserver.Verb, channel []byte) error {
	if err := e.checkLogin(ctx); err != nil {
		return err
	}
	err := e.opts.Guard.AuthorizeKey(ctx, verb, channelDatabase.Store(channel))
	if kverr.KindOf(err) == kverr.Denied {
		return kverr.New(kverr.Denied, "%v (a channel counts as the key of the same name in database %s)", err, channelDatabase)
	}
	return err
}

// ShowsChannel reports whether the caller may subscribe to a channel. It audits nothing.
func (e *Executor) ShowsChannel(ctx context.Context, channel []byte) bool {
	return e.opts.Guard.Grants(ctx, access.Read, channelDatabase.Store(channel))
}
