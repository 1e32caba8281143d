package lock

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"regexp"
	"strconv"

	"github.com/ringfort/ringfort/client"
)

// Holder identifies the holder of a lock, or the leader of an election. The zero Holder
// means that the lock is free. Two non-zero Holders are equal only if they describe the
// same acquisition.
type Holder struct {
	// Value is the description that the holder set with WithValue.
	Value string

	// nonce is that of the call that took the lock, and try which of its requests did.
	nonce string
	try   int
	// handovers is how often the lock had changed hands while this holder waited for it:
	// about as many wait with it.
	handovers int
}

// IsZero reports whether the lock is free.
func (h Holder) IsZero() bool { return h.nonce == "" }

// encode is the value of a lock's key: the holder's own and, behind a space, the nonce and
// the two numbers.
func (h Holder) encode() []byte {
	return fmt.Appendf(nil, "%s %s.%d.%d", h.Value, h.nonce, h.try, h.handovers)
}

// suffix is what encode puts behind the holder's own value.
var suffix = regexp.MustCompile(` ([0-9a-f]{16})\.([0-9]{1,9})\.([0-9]{1,9})$`)

// parse reads the value of a lock's key. Whatever somebody has put there by hand is a
// holder, too.
func parse(value []byte, version uint64) Holder {
	m := suffix.FindSubmatchIndex(value)
	if m == nil {
		return Holder{Value: string(value), nonce: fmt.Sprintf("version %d", version)}
	}
	number := func(from, to int) int {
		n, _ := strconv.Atoi(string(value[from:to])) // nine digits at most
		return n
	}
	return Holder{Value: string(value[:m[0]]), nonce: string(value[m[2]:m[3]]), try: number(m[4], m[5]), handovers: number(m[6], m[7])}
}

// Current returns the holder of the lock, or the zero [Holder] if the lock is free. The
// read is linearizable, but the holder can change before the caller uses the result.
func Current(ctx context.Context, c *client.Client, key string) (Holder, error) {
	h, _, err := read(ctx, c, key)
	return h, err
}

// read also returns the version up to which the answer reflects what happened to the
// key.
func read(ctx context.Context, c *client.Client, key string) (Holder, uint64, error) {
	item, err := c.Get(ctx, key, client.WithoutCache())
	switch {
	case errors.Is(err, client.ErrNotFound):
		return Holder{}, item.Served.ShardVersion, nil
	case err != nil:
		return Holder{}, 0, failed(key, err)
	}
	return parse(item.Value, item.Version), max(item.Version, item.Served.ShardVersion), nil
}

// Observe returns an iterator that yields the current holder of the lock and then every
// change, until ctx is done. A loop that is very slow or is disconnected for a long time
// may miss changes, and then continues with the current holder. An error, such as one from
// [client.Client.Watch], ends the iteration.
func Observe(ctx context.Context, c *client.Client, key string) iter.Seq2[Holder, error] {
	return observe(ctx, c, key, client.WithResync())
}

// observe is Observe with options for its watch. With client.WithStalls, a stall is an error.
func observe(ctx context.Context, c *client.Client, key string, opts ...client.WatchOption) iter.Seq2[Holder, error] {
	return func(yield func(Holder, error) bool) {
		o := observer{yield: yield}
		for ch, err := range c.Watch(ctx, client.Key(key), opts...) {
			if ch.Kind == client.Stalled {
				err = ch.Err
			}
			if err == nil && ch.Kind == client.Progress { // the watch is set up: what was before is to be read
				o.now, o.version, err = read(ctx, c, key)
			} else if err != nil {
				err = failed(key, err)
			}
			if err != nil {
				yield(Holder{}, err)
				return
			}
			if !o.take(&ch) {
				return
			}
		}
	}
}

// observer follows a lock by what a watch tells of its key.
type observer struct {
	yield   func(Holder, error) bool
	now     Holder
	version uint64 // up to which now is true
	given   bool   // the loop was given last
	last    Holder
}

// take takes changes in, and returns false when the loop wants no more.
func (o *observer) take(ch *client.Changes) bool {
	switch ch.Kind {
	case client.Reset:
		if ch.First {
			o.now = Holder{}
		}
		for _, item := range ch.Items {
			o.now = parse(item.Value, item.Version)
		}
		if !ch.Last {
			return true
		}
		o.given = false // who held it between, nobody can tell
	case client.ChangeSet:
		if ch.Version <= o.version {
			return true // read already
		}
		for _, e := range ch.Events {
			switch e.Type {
			case client.EventPut:
				o.now = parse(e.Value, ch.Version)
			case client.EventDelete, client.EventExpire:
				o.now = Holder{}
			}
		}
	}
	if o.given && o.now == o.last {
		return true
	}
	o.given, o.last = true, o.now
	return o.yield(o.now, nil)
}
