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

// enterWindow makes a transaction over several slots wait for a place, within its deadline.
func (d *driver) enterWindow(ctx context.Context, one *call) (leave func()) {
	if !one.multiSlot || one.finished {
		return func() {}
	}
	d.limit(ctx)
	ctx, cancel := context.WithTimeout(ctx, d.deadline-d.client.now())
	defer cancel()
	return one.window.Enter(ctx)
}
