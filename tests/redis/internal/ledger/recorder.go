package ledger

import (
	"bytes"
	"regexp"
	"strings"
	"sync"
	"time"
)

var commandName = regexp.MustCompile(`^\*\d+\r\n\$\d+\r\n(\w+)`)

// recorder follows one connection. It relies on workers not pipelining a pop or a MULTI behind other commands.
type recorder struct {
	ledger *Ledger

	mu      sync.Mutex
	popSent time.Time // zero unless a pop awaits its reply
	saving  []byte    // the HSET in a MULTI with which Celery saves a job that it has popped
}

func (r *recorder) request(now time.Time, request []byte) {
	match := commandName.FindSubmatch(request)
	if match == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	switch strings.ToUpper(string(match[1])) {
	case "BRPOP":
		r.popSent = now
	case "HSET":
		r.saving = bytes.Clone(request)
	case "LPUSH", "RPUSH":
		r.ledger.pushed(now, request)
	}
}

// reply takes an empty reply for the end of the connection.
func (r *recorder) reply(now time.Time, reply []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case !r.popSent.IsZero():
		r.ledger.popped(span{r.popSent, now}, reply)
	case bytes.HasPrefix(reply, []byte("+")): // OK or QUEUED; the reply to EXEC follows.
		return
	case bytes.HasPrefix(reply, []byte("*")):
		r.ledger.saved(r.saving)
	}
	r.popSent, r.saving = time.Time{}, nil
}
