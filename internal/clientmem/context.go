package clientmem

import "context"

type watchKey struct{}

// WithWatchAccount makes the client library charge the buffer of a watch that runs in the returned
// context to an account of the node, in place of the library's own pool.
func WithWatchAccount(ctx context.Context, a *Account) context.Context {
	return context.WithValue(ctx, watchKey{}, a)
}

// WatchAccount returns the account that was given to WithWatchAccount, or nil.
func WatchAccount(ctx context.Context) *Account {
	a, _ := ctx.Value(watchKey{}).(*Account)
	return a
}
