package accesstable

import (
	"context"
	"errors"
	"strings"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/internal/kverr"
)

// ModeWords describes each access mode.
var ModeWords = map[adminv1.AccessMode]string{
	adminv1.AccessMode_ACCESS_MODE_OPEN:    "open: roles limit only listed users, and only on nodes that require certificates",
	adminv1.AccessMode_ACCESS_MODE_REPORT:  "report: requests that lack permission are counted but allowed",
	adminv1.AccessMode_ACCESS_MODE_ENFORCE: "enforce: requests that lack permission are denied",
}

// ModeName returns the name of an access mode.
func ModeName(mode adminv1.AccessMode) string {
	name, _, _ := strings.Cut(ModeWords[mode], ":")
	return name
}

// Get reads the table of who may do what.
func Get(ctx context.Context, env *cmdenv.Env) (held *adminv1.GetAccessResponse, err error) {
	held, err = admin.Call(ctx, env.SystemLeader(env.Timeout), admin.Conn.GetAccess, &adminv1.GetAccessRequest{})
	if err == nil && held.GetTable() == nil {
		held.Table = new(adminv1.AccessTable)
	}
	return held, err
}

// Change has edit change the table, again if somebody else changes it meanwhile, and returns
// the nodes that have not heard of it.
func Change(ctx context.Context, env *cmdenv.Env, edit func(*adminv1.AccessTable) error) ([]*adminv1.AccessBehind, error) {
	ctx, cancel := context.WithTimeout(ctx, env.Timeout)
	defer cancel()
	for {
		held, err := Get(ctx, env)
		if err != nil {
			return nil, err
		}
		if err := edit(held.GetTable()); err != nil {
			return nil, err
		}
		change := &adminv1.SetAccessRequest{Table: held.GetTable(), IfVersion: held.GetVersion()}
		done, err := admin.Call(ctx, env.SystemLeader(env.Timeout), admin.Conn.SetAccess, change)
		if !errors.Is(err, kverr.CondFailed) {
			return done.GetBehind(), err
		}
	}
}
