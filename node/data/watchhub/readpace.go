package watchhub

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/internal/bulk"
	"github.com/ringfort/ringfort/internal/tokenbucket"
)

const (
	// Reads always get a multiple of the watched shards' rate of writes, so that a consumer outruns them.
	minLead     = 1.5
	leadPerCore = 0.75
	// measureEvery is how often that rate is measured.
	measureEvery = 100 * time.Millisecond
	// On top of that they get minSpare bytes per second and core, times the speedup of the node's budget.
	minSpare = 512 << 10

	// maxCredit is how much unused time later reads may make up for.
	maxCredit = 10 * time.Millisecond
	// maxCost keeps one huge version from stopping all other reads for long.
	maxCost = time.Second

	// One stream at a time is entitled to favoriteShare of the rate. With equal shares, each of several
	// consumers could be slower than the writes, and none would ever catch up.
	favoriteShare = 0.875
	// favoriteLapse is how long a stream stays the favorite without using all of that share.
	favoriteLapse = 2 * time.Second
)

// readPace decides how fast the history files are read. Its times are those since the pool began. It is safe
// for concurrent use.
type readPace struct {
	budget  *bulk.Budget
	cores   float64
	watched atomic.Uint64 // bytes that the feeds have seen
	// Their tokens are seconds, because the rate changes with every read.
	all, favored *tokenbucket.Bucket

	mu            sync.Mutex
	lead          float64 // bytes per second
	measuredAt    time.Duration
	watchedThen   uint64
	favorite      *Stream
	favoriteUntil time.Duration
}

func newReadPace(budget *bulk.Budget, cores int) *readPace {
	return &readPace{
		budget: budget, cores: float64(cores),
		all: tokenbucket.New(1, maxCredit.Seconds(), 0), favored: tokenbucket.New(1, maxCredit.Seconds(), 0),
	}
}

// favor reports whether a stream is or becomes the favorite.
func (p *readPace) favor(s *Stream, now time.Duration) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.favorite != s && now < p.favoriteUntil {
		return false
	}
	if delay := p.delay(true, now); p.favorite != s || delay > 0 {
		p.favorite, p.favoriteUntil = s, now+delay+favoriteLapse
	}
	return true
}

// delay returns how long the next read of the favorite, or of any other stream, has to wait.
func (p *readPace) delay(favored bool, now time.Duration) time.Duration {
	if favored {
		return p.favored.Delay(0, now)
	}
	return p.all.Delay(0, now)
}

// pay accounts for a read that has ended.
func (p *readPace) pay(bytes int, favored bool, now time.Duration) {
	spare := minSpare * p.cores * bulk.CatchUp.Speedup(p.budget.Pressure())
	p.mu.Lock()
	defer p.mu.Unlock()
	if elapsed := now - p.measuredAt; elapsed >= measureEvery {
		watched := p.watched.Load()
		p.lead = float64(watched-p.watchedThen) / elapsed.Seconds() * max(minLead, leadPerCore*p.cores)
		p.measuredAt, p.watchedThen = now, watched
	}
	seconds := min(float64(bytes)/(p.lead+spare), maxCost.Seconds())
	debt := p.all.Take(seconds, now, tokenbucket.AnyDebt)
	if favored { // it also gets what the others leave
		p.favored.Take(seconds/favoriteShare, now, debt)
	}
}
