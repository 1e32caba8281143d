package restores

import (
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/internal/clienthooks"
)

// Expiry says when a written key expires. It is zero for a key that does not.
type Expiry struct {
	// At takes precedence unless it is zero, because a TTL would move it by as long as the write takes.
	At time.Time
	// Left is the TTL.
	Left time.Duration
}

// expiryOf returns the Expiry of a key with an expiration time in shard time, and whether that has passed.
func (r *restoring) expiryOf(expires uint64) (e Expiry, due bool) {
	if expires == 0 {
		return Expiry{}, false
	}
	at := backup.VersionTime(expires)
	left := at.Sub(r.now())
	e.Left = max(left, time.Millisecond) // a collection that expires while it is written has to be completed
	if !r.resumeTTLs {
		e.At = at
	}
	return e, left <= 0
}

// option returns the option of a put, or nil.
func (e Expiry) option() client.WriteOption {
	switch {
	case !e.At.IsZero():
		return clienthooks.WithExpiration(e.At).(client.WriteOption)
	case e.Left != 0:
		return client.WithTTL(e.acceptedTTL())
	}
	return nil
}

// op returns the operation that sets an Expiry other than zero.
func (e Expiry) op(key string) client.Op {
	if e.At.IsZero() {
		return client.OpExpire(key, e.acceptedTTL())
	}
	return clienthooks.OpExpireAt(key, e.At).(client.Op)
}

// acceptedTTL raises the remaining time of a key that is about to expire to the client's minimum.
func (e Expiry) acceptedTTL() time.Duration { return max(e.Left, time.Millisecond) }
