package checker

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"sort"
	"time"

	"github.com/ringfort/ringfort/tests/history"
)

// Overtaken is the anomaly of an element that still waited when a later one was taken, or when its queue
// was found empty.
const Overtaken Anomaly = "element overtaken"

const endOfTime = time.Duration(math.MaxInt64)

// Queue checks first-in, first-out queues of unique elements for lost, duplicated and reordered ones. A
// queue may have one successful Inspect, after all other operations. Without it, losses go unnoticed.
//
// A pop of unknown outcome explains one missing element, and only if it was called before that element
// had to be gone. A claim of unknown outcome explains none, because its element must be among the claimed.
func Queue(ops []history.Op) (v Verdict) {
	queues := make(map[string][]*history.Op)
	for i := range ops {
		queues[ops[i].Key] = append(queues[ops[i].Key], &ops[i])
	}
	for _, key := range slices.Sorted(maps.Keys(queues)) {
		q := queue{ofKey: ofKey{findings{&v, "queue"}, key}, jobs: make(map[string]*job), unknown: make(map[history.Kind][]time.Duration)}
		for _, op := range queues[key] {
			q.note(op)
		}
		q.check()
	}
	return v
}

// job is what a history says about one element.
type job struct {
	value        string
	push, finish *history.Op
	// left has the pops and claims that returned it, and the Inspect if that found it waiting.
	left []*history.Op
	// claimed is how often the Inspect found it among the claimed elements.
	claimed int
}

// pushedBy returns the time by which the element was certainly in the queue.
func (j *job) pushedBy() time.Duration {
	if j.push.Outcome == history.Done {
		return j.push.Return
	}
	return endOfTime
}

// passage is an operation which shows that all elements that were pushed before a time have been taken.
type passage struct {
	pushedBefore time.Duration
	op           *history.Op
}

type queue struct {
	ofKey
	jobs     map[string]*job
	passages []passage
	unknown  map[history.Kind][]time.Duration // when the pops and claims of unknown outcome were called
	final    *history.Op
}

func (q *queue) job(value string) *job {
	if q.jobs[value] == nil {
		q.jobs[value] = &job{value: value}
	}
	return q.jobs[value]
}

func (q *queue) note(op *history.Op) {
	takes := op.Kind == history.Pop || op.Kind == history.Claim
	switch done := op.Outcome == history.Done; {
	case op.Kind == history.Push:
		q.job(op.Value).push = op
	case op.Kind == history.Finish && op.Outcome != history.NotApplied:
		q.job(op.Value).finish = op
	case takes && op.Outcome == history.Unknown:
		q.unknown[op.Kind] = append(q.unknown[op.Kind], op.Call)
	case takes && done && op.Value == "":
		q.passages = append(q.passages, passage{op.Call, op})
	case takes && done:
		q.job(op.Value).left = append(q.job(op.Value).left, op)
	case op.Kind == history.Inspect && done:
		q.final = op
		for _, value := range op.Leaves[0].List {
			q.job(value).left = append(q.job(value).left, op)
		}
		for _, value := range op.Leaves[1].List {
			q.job(value).claimed++
		}
	default:
		return
	}
	q.verdict.Checked++
}

func (q *queue) check() {
	var jobs []*job
	for _, value := range slices.Sorted(maps.Keys(q.jobs)) {
		if j := q.jobs[value]; q.checkOrigin(j) {
			q.checkCopies(j)
			jobs = append(jobs, j)
		}
	}
	q.sortPassages(jobs)
	missing := make(map[history.Kind][]*job) // by what must have taken them
	for _, j := range jobs {
		switch {
		case len(j.left) > 0:
			if by := q.goneBy(j); by != q.final && (j.left[0] == q.final || by.Return < j.left[0].Call) {
				q.bad(Overtaken, []*history.Op{j.push, by, j.left[0]}, "%q was passed over", j.value)
			}
		case j.claimed > 0:
			missing[history.Claim] = append(missing[history.Claim], j)
		case j.push.Outcome == history.Done:
			missing[history.Pop] = append(missing[history.Pop], j)
		}
	}
	if q.final != nil {
		q.explain(missing[history.Pop], history.Pop, LostElement)
		q.explain(missing[history.Claim], history.Claim, GhostElement)
		q.checkWaiting()
	}
}

// checkOrigin reports whether the element has a push that explains where it was seen.
func (q *queue) checkOrigin(j *job) bool {
	switch {
	case len(j.left) > 0:
		return q.written(j.push, j.left[0], q.key, j.value)
	case j.claimed > 0:
		return q.written(j.push, q.final, q.key, j.value)
	}
	return j.push != nil
}

// checkCopies checks that an element left once, and was among the claimed once if it was claimed.
func (q *queue) checkCopies(j *job) {
	copies, counted := j.claimed, q.final != nil
	if j.finish != nil {
		copies, counted = copies+int(j.finish.Sum), j.finish.Outcome == history.Done
	}
	wasClaimed := len(j.left) > 0 && j.left[0].Kind == history.Claim
	ops := slices.DeleteFunc(slices.Concat([]*history.Op{j.push}, j.left, []*history.Op{j.finish}), func(op *history.Op) bool { return op == nil })
	switch {
	case len(j.left) > 1, copies > 1, copies == 1 && len(j.left) == 1 && !wasClaimed:
		q.bad(DuplicateElement, ops, "%q was pushed once, but found %d times in the queue and %d times among the claimed", j.value, len(j.left), copies)
	case wasClaimed && counted && (copies == 0 || j.finish != nil && j.finish.Sum == 0):
		q.bad(LostElement, ops, "%q was missing from the claimed elements", j.value)
	}
}

// sortPassages prepares goneBy. Each passage gets the first operation to end among itself and the later ones.
func (q *queue) sortPassages(jobs []*job) {
	for _, j := range jobs {
		if len(j.left) > 0 && j.left[0] != q.final {
			q.passages = append(q.passages, passage{j.push.Call, j.left[0]})
		}
	}
	slices.SortFunc(q.passages, func(a, b passage) int { return cmp.Compare(a.pushedBefore, b.pushedBefore) })
	for i := len(q.passages) - 2; i >= 0; i-- {
		if later := q.passages[i+1].op; later.Return < q.passages[i].op.Return {
			q.passages[i].op = later
		}
	}
}

// goneBy returns the first operation by whose end an element must have been taken, or else q.final.
func (q *queue) goneBy(j *job) *history.Op {
	if i := sort.Search(len(q.passages), func(i int) bool { return q.passages[i].pushedBefore > j.pushedBy() }); i < len(q.passages) {
		return q.passages[i].op
	}
	return q.final
}

// explain gives each element that nobody received its own operation of unknown outcome, most urgent first.
func (q *queue) explain(jobs []*job, kind history.Kind, otherwise Anomaly) {
	slices.SortStableFunc(jobs, func(a, b *job) int { return cmp.Compare(q.goneBy(a).Return, q.goneBy(b).Return) })
	calls := slices.Sorted(slices.Values(q.unknown[kind]))
	for _, j := range jobs {
		if by := q.goneBy(j); len(calls) == 0 || calls[0] > by.Return {
			q.bad(otherwise, []*history.Op{j.push, by}, "%q has left the queue, but no %s can have taken it", j.value, kind)
		} else {
			calls = calls[1:]
		}
	}
}

// checkWaiting checks that each element that still waits was not pushed before one that is ahead of it or gone.
func (q *queue) checkWaiting() {
	var latest *history.Op
	ahead := func(j *job) {
		if latest == nil || j.push.Call > latest.Call {
			latest = j.push
		}
	}
	for _, j := range q.jobs {
		if j.push != nil && len(j.left) == 0 && (j.claimed > 0 || j.push.Outcome == history.Done) {
			ahead(j)
		}
	}
	for _, value := range q.final.Leaves[0].List {
		if j := q.jobs[value]; j.push != nil {
			if ahead(j); j.pushedBy() < latest.Call {
				q.bad(Overtaken, []*history.Op{j.push, latest, q.final}, "%q is behind %q", value, latest.Value)
			}
		}
	}
}
