package watchhub

import (
	"sync"
	"time"
)

const (
	// Reads always get a multiple of the watched shards' rate of writes, so that a consumer outruns them.
	minLead     = 1.5
	leadPerCore = 0.75

	// On top of that they get a spare rate, in bytes per second and core.
	minSpare   = 512 << 10
	firstSpare = 4 << 20
	maxSpare   = 32 << 20
	// Above lightLoad requests per second and core, maxSpare falls in inverse proportion to the load.
	lightLoad = 20
	// bytesPerRequest converts recorded bytes to load, since a follower sees no requests.
	bytesPerRequest = 4 << 10
	// A read that takes slowRead shows that the processors or the disk have nothing to spare. The load
	// alone cannot show that, since requests that are starved look like no requests.
	slowRead = 25 * time.Millisecond

	adjustEvery = 100 * time.Millisecond
	// restartAfter is the time without reads after which the spare rate begins at firstSpare again.
	restartAfter = time.Second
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

// readPace decides how fast the history files are read. It is safe for concurrent use.
type readPace struct {
	work  func() work
	cores float64

	mu          sync.Mutex
	next        time.Time // when the past reads are paid for
	lead, spare float64
	adjustedAt  time.Time
	workThen    work
	slow        bool // a read has been, since then

	favorite      *Stream
	favoriteNext  time.Time // when its own reads are paid for
	favoriteUntil time.Time
}

// work is the totals of the node's requests, its recorded bytes, and those of its watched shards.
type work struct{ requests, written, watched uint64 }

func newReadPace(cores int, totals func() work) *readPace {
	return &readPace{work: totals, cores: float64(cores), spare: firstSpare, adjustedAt: time.Now()}
}

// favor reports whether a stream is or becomes the favorite, and then when its next read may begin.
func (p *readPace) favor(s *Stream, now time.Time) (due time.Time, favored bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.favorite != s && now.Before(p.favoriteUntil) {
		return time.Time{}, false
	}
	due = now.Add(max(0, p.favoriteNext.Sub(now)))
	if p.favorite != s || due.After(now) {
		p.favorite, p.favoriteUntil = s, due.Add(favoriteLapse)
	}
	return due, true
}

// due returns when the next read of any other stream may begin.
func (p *readPace) due(now time.Time) time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	return now.Add(max(0, p.next.Sub(now)))
}

// pay accounts for a read that was due at one time and has ended now.
func (p *readPace) pay(bytes int, favored bool, due, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.slow = p.slow || now.Sub(due) >= slowRead
	if now.Sub(p.adjustedAt) >= adjustEvery {
		p.adjustLocked(now)
	}
	cost := min(time.Duration(float64(bytes)/(p.lead+p.spare*p.cores)*float64(time.Second)), maxCost)
	debt := max(p.next.Sub(now), -maxCredit) + cost
	p.next = now.Add(debt)
	if favored { // it also gets what the others leave
		own := max(p.favoriteNext.Sub(now), -maxCredit) + time.Duration(float64(cost)/favoriteShare)
		p.favoriteNext = now.Add(min(own, debt))
	}
}

func (p *readPace) adjustLocked(now time.Time) {
	totals, seconds := p.work(), now.Sub(p.adjustedAt).Seconds()
	requests := float64(totals.requests-p.workThen.requests) / seconds
	written := float64(totals.written-p.workThen.written) / seconds
	watched := float64(totals.watched-p.workThen.watched) / seconds
	load := (requests + written/bytesPerRequest) / p.cores
	switch {
	case p.slow:
		p.spare = max(minSpare, p.spare/4)
	case now.Sub(p.next) >= restartAfter: // the average load of a long interval says little
		p.spare = firstSpare
	default:
		p.spare = max(minSpare, min(2*p.spare, maxSpare*lightLoad/max(load, lightLoad)))
	}
	p.lead = watched * max(minLead, leadPerCore*p.cores)
	p.adjustedAt, p.workThen, p.slow = now, totals, false
}
