package holds

import (
	"hash/fnv"
	"strings"
	"sync"
	"time"

	"github.com/ringfort/ringfort/internal/keyrange"
)

const (
	// lengthMemory is how long the longest hold on some ranges counts. It exceeds the usual wait for a budget.
	lengthMemory = 30 * time.Second
	// Ranges have rested when their last hold ended restFactor times its usual length ago. That is more
	// than a budget demands, so the holds of a busy range do not qualify.
	restFactor = 8
	// generationSize is half of the most entries of a Usage.
	generationSize = 4096
)

// Usual is what is known about the earlier holds of a request's ranges. The zero value is the worst case.
type Usual struct {
	Length time.Duration // or 0 if it is unknown
	Rested bool
}

// Usage remembers the recent holds that a node has arranged. A wrong answer chooses a worse lane, but
// never lets holds exceed a budget. The zero value is ready for concurrent use.
type Usage struct {
	mu            sync.Mutex
	recent, older map[uint64]use // by signature
}

type use struct {
	longest          time.Duration
	longestAt, ended time.Time
}

// Of returns what is usual for a request.
func (u *Usage) Of(r *Request) Usual {
	signature := r.signature()
	u.mu.Lock()
	defer u.mu.Unlock()
	last := u.find(signature)
	return Usual{Length: last.longest, Rested: time.Since(last.ended) >= restFactor*last.longest}
}

// Note records a hold that has just ended.
func (u *Usage) Note(r *Request, length time.Duration) {
	signature := r.signature()
	u.mu.Lock()
	defer u.mu.Unlock()
	last := u.find(signature)
	last.ended = time.Now()
	if length >= last.longest || last.ended.Sub(last.longestAt) > lengthMemory {
		last.longest, last.longestAt = length, last.ended
	}
	if u.recent == nil || len(u.recent) >= generationSize {
		u.older = u.recent
		u.recent = make(map[uint64]use)
	}
	u.recent[signature] = last
}

func (u *Usage) find(signature uint64) use {
	if last, found := u.recent[signature]; found {
		return last
	}
	return u.older[signature]
}

// signature is the same for the repeated holds of a transaction, whatever the order of its reads. Single
// keys vary between calls more than scans do, so they count only up to their last separator or hash tag.
func (r *Request) signature() uint64 {
	parts := make(map[keyrange.Range]bool)
	for _, keys := range r.all {
		if keys.To == keys.From+"\x00" {
			keys = keyrange.Range{Database: keys.Database, From: keys.From[:strings.LastIndexAny(keys.From, "/:}")+1]}
		}
		parts[keys] = true
	}
	sum := hashOf(r.user)
	if r.id != 0 {
		sum++
	}
	for keys := range parts {
		sum += hashOf(keys.Database.String() + " " + keys.From + " " + keys.To)
	}
	return sum
}

func hashOf(text string) uint64 {
	h := fnv.New64a()
	h.Write([]byte(text))
	return h.Sum64()
}
