package ledger

import (
	"bytes"
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"time"
)

// lateEffect is how long after its failure a pop may still remove a job. A later removal counts as a
// loss, so this errs against the store.
const lateEffect = time.Second

var jobName = regexp.MustCompile(`job#(\d{1,9})`)

// Name returns the text by which a job is recognized in replies and logs.
func Name(job int) string { return fmt.Sprint("job#", job) }

// span is the time from a request to its reply or failure.
type span struct{ from, to time.Time }

func (s span) String() string {
	return fmt.Sprintf("from %s to %s", s.from.Format(time.StampMilli), s.to.Format(time.StampMilli))
}

type job struct {
	submitted  time.Time
	popped     *span     // by the first pop that returned it
	withWorker bool      // it was popped, and the store has not acknowledged a copy since
	requeued   time.Time // when it was first pushed again after a pop
	runs       int
}

// Ledger records the history of the jobs. It is safe for concurrent use.
type Ledger struct {
	mu      sync.Mutex
	jobs    []job
	unknown []span // the pops with an unknown outcome, in the order in which they ended
}

// Submit returns the name of the next job. The caller must enqueue it until that is acknowledged.
func (l *Ledger) Submit(now time.Time) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.jobs = append(l.jobs, job{submitted: now})
	return Name(len(l.jobs) - 1)
}

// Ran records an execution of the job that a text names.
func (l *Ledger) Ran(text []byte) { l.update(text, func(j *job) { j.runs++ }) }

// saved records that the store has acknowledged a worker's copy of a job, and so answers for it again.
func (l *Ledger) saved(request []byte) { l.update(request, func(j *job) { j.withWorker = false }) }

// pushed records an attempt to put a job on the list.
func (l *Ledger) pushed(now time.Time, request []byte) {
	l.update(request, func(j *job) {
		if j.popped != nil {
			j.requeued = cmp.Or(j.requeued, now)
		}
	})
}

// popped records the reply to a pop, which is empty if the connection broke. Errors other than
// OUTCOMEUNKNOWN excuse nothing: a store that says APPLIED has lost the job.
func (l *Ledger) popped(during span, reply []byte) {
	if len(reply) > 0 && !bytes.HasPrefix(reply, []byte("-OUTCOMEUNKNOWN")) {
		l.update(reply, func(j *job) { j.popped, j.withWorker = cmp.Or(j.popped, &during), true })
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.unknown = append(l.unknown, during)
}

// update changes the job that a text names, if any.
func (l *Ledger) update(text []byte, change func(*job)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if match := jobName.FindSubmatch(text); match != nil {
		if n, _ := strconv.Atoi(string(match[1])); n < len(l.jobs) {
			change(&l.jobs[n])
		}
	}
}

// Account counts the jobs by their fate. Ran, Dropped, InDoubt and Lost add up to all jobs.
type Account struct {
	Ran         int
	Repeated    int // ran more than once
	Dropped     int // was in the reply to a pop, but the worker neither ran nor saved it
	InDoubt     int // was next in the queue during a pop with an unknown outcome; one job for each pop
	Lost        int // by the store, since nothing else explains its absence
	UnknownPops int
}

// Settle returns the account, and logs the evidence for each missing job that it does not blame on the
// store. The queue must be empty and the workers idle.
func (l *Ledger) Settle(logf func(string, ...any)) Account {
	l.mu.Lock()
	defer l.mu.Unlock()
	a, unknown := Account{UnknownPops: len(l.unknown)}, slices.Clone(l.unknown)
	var lost []int
	for n, j := range l.jobs {
		if j.runs > 1 {
			a.Repeated++
		}
		if j.runs > 0 {
			a.Ran++
		} else if j.withWorker {
			logf("%s was dropped after the pop %v returned it", Name(n), j.popped)
			a.Dropped++
		} else if i := slices.IndexFunc(unknown, func(pop span) bool { return l.couldTake(pop, n) }); i >= 0 {
			logf("%s is in doubt because of the pop %v", Name(n), unknown[i])
			unknown = slices.Delete(unknown, i, i+1)
			a.InDoubt++
		} else {
			lost = append(lost, n)
		}
	}
	if a.Lost = len(lost); a.Lost > 0 {
		logf("the first jobs that the store lost are %v", lost[:min(a.Lost, 20)])
	}
	return a
}

// couldTake reports whether job n can have been next in the queue during a pop: it was submitted, no
// earlier job was still waiting, and no later one had left.
func (l *Ledger) couldTake(pop span, n int) bool {
	end := pop.to.Add(lateEffect)
	if j := l.jobs[n]; j.popped != nil { // A requeued job has no known position.
		return !j.requeued.IsZero() && j.requeued.Before(end)
	}
	return l.jobs[n].submitted.Before(end) &&
		!slices.ContainsFunc(l.jobs[:n], func(j job) bool { return j.popped != nil && j.popped.from.After(end) }) &&
		!slices.ContainsFunc(l.jobs[n+1:], func(j job) bool { return j.popped != nil && j.popped.to.Before(pop.from) })
}
