package portmux

import (
	"log/slog"
	"sync"
	"sync/atomic"
	"time"
)

// cause is why a connection is refused; empty for one that is not.
type cause string

const (
	closing             cause = "the node is stopping" // not logged
	outOfFiles          cause = "the process is out of file descriptors"
	tooManyUnidentified cause = "too many connections have not completed their handshake"
	tooManyOfOneHost    cause = "too many connections from one host have not completed their handshake"
	unidentified        cause = "the certificate is missing or not accepted"
	tooManyOpen         cause = "too many connections are open"
)

// logInterval is how often a cause is logged while it lasts.
const logInterval = time.Minute

// refusals logs why connections are refused: the other side sees only a closed
// connection. It counts them, since a client that leaks connections would fill the log.
type refusals struct {
	logger  *slog.Logger
	dropped atomic.Int64

	mu     sync.Mutex
	causes map[cause]*refusalCount
}

type refusalCount struct {
	loggedAt time.Time
	count    int // since then
}

// note counts a refusal; args say more of it.
func (r *refusals) note(why cause, args ...any) {
	if why == closing {
		return
	}
	if why != unidentified && why != outOfFiles {
		r.dropped.Add(1)
	}
	r.mu.Lock()
	t := r.causes[why]
	if t == nil {
		t = new(refusalCount)
		r.causes[why] = t
	}
	t.count++
	now, count := time.Now(), t.count
	due := t.loggedAt.IsZero() || now.Sub(t.loggedAt) >= logInterval
	if due {
		t.loggedAt, t.count = now, 0
	}
	r.mu.Unlock()
	if due {
		r.logger.Warn("refusing connections: "+string(why), append(args, "refused", count)...)
	}
}
