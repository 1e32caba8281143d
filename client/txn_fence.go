package client

import (
	"context"

	"github.com/ringfort/ringfort/client/internal/fence"
	"github.com/ringfort/ringfort/internal/clienthooks"
)

func init() {
	clienthooks.Fenced = func(key string, value []byte, window any) any {
		guard := ValueIs(key, value)
		guard.window = window.(*fence.Window)
		return guard
	}
}

// window returns that of the first lock that guards the transaction, or nil.
func (t *Txn) window() *fence.Window {
	for _, c := range t.compares {
		if c.window != nil {
			return c.window
		}
	}
	return nil
}

// enterWindow makes the next attempt of a guarded transaction over several slots wait for a place.
func (d *driver) enterWindow(ctx context.Context) {
	if len(d.runnable) != 1 || !d.runnable[0].multiSlot || d.runnable[0].window == nil || d.place != nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, d.deadline-d.client.now())
	defer cancel()
	var err error
	if d.place, err = d.runnable[0].window.Enter(ctx); err != nil {
		d.abandon(err)
	}
}

func (d *driver) leaveWindow(succeeded bool) {
	if d.place != nil {
		d.place(succeeded)
		d.place = nil
	}
}
