package engine

import "time"

// A queue client keeps a fixed number of scripts in flight, and sends the next ones as it handles the replies. If
// the first of those ran at once, the others would wait for its whole commit, and each round would take two. So
// a connection briefly waits for them (docs/design/scripts.md). It only affects speed: with BullMQ's default prefix, one commit
// per round raised the rates by about 70 %. TestScriptsThatArriveOneByOneShareACommit counts the commits.
//
// After each hot job, a connection is in one of these states:
//
//   - It expects nothing, if the job was fast or the delay has ended, and does not wait.
//   - It expects as many commands as the job had. If they arrive together, it does not wait either.
//   - It has begun to wait, because fewer had arrived. Once it has that many, it waits only for burstGap.
//
// The constants have not been tuned. They bound what a wait in vain costs, while a useful one saves a commit.

const (
	// The delay ends once a quarter of the time of the last job has passed again, or maxCommitDelay.
	commitDelayDivisor = 4
	maxCommitDelay     = 10 * time.Millisecond
	// burstGap is the silence after which the client seems to have sent all that it has.
	burstGap = time.Millisecond
)

// commitDelay is what a connection expects after a hot job.
type commitDelay struct {
	commands int
	ends     time.Time
	begun    bool
}

func delayAfter(commands int, began, now time.Time) commitDelay {
	delay := min(now.Sub(began)/commitDelayDivisor, maxCommitDelay)
	if delay < 2*burstGap { // a second commit costs no more than the wait
		return commitDelay{}
	}
	return commitDelay{commands: commands, ends: now.Add(delay)}
}

// wait returns how long to wait for the next command. A client that sends as many as before at once never waits.
func (d *commitDelay) wait(pending int, now time.Time) time.Duration {
	left := max(d.ends.Sub(now), 0)
	switch {
	case pending < d.commands:
		d.begun = true
		return left
	case d.begun:
		return min(left, burstGap)
	}
	return 0
}

// CommitDelay returns how long the connection should wait for another command before it calls Drain.
func (s *Session) CommitDelay() time.Duration {
	if len(s.pipeline) == 0 || !s.pipeline[0].needsView() {
		return 0
	}
	return s.commitDelay.wait(len(s.pipeline), time.Now())
}
