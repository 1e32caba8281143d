package workload

import (
	"errors"
	"fmt"
	"time"

	"github.com/ringfort/ringfort/tests/history"
)

// The forms of request that are more than one plain command, as history.Op.Form names them.
const (
	formIdempotent  = "idempotent"
	formPipeline    = "pipeline"
	formTransaction = "transaction"
	formScript      = "script"
	formAborted     = "aborted transaction" // its watched key had changed
)

var (
	redisForms = []string{formPipeline, formTransaction, formScript}
	formsOf    = map[Port][]string{HTTP: {formIdempotent}, Redis: redisForms, RedisCluster: redisForms}
)

// Answered reports whether an operation got its result. A condition that did not hold is a result.
func Answered(op *history.Op) bool {
	return op.Outcome == history.Done || op.Outcome == history.Refused || op.Form == formAborted
}

// PortActivity counts the operations that went through one port.
type PortActivity struct {
	Port       Port `json:"port"`
	Reads      int  `json:"reads"`
	Writes     int  `json:"writes_acknowledged"`
	Refused    int  `json:"writes_refused"`
	NotApplied int  `json:"not_applied"`
	Unknown    int  `json:"unknown"`
	// Forms counts the acknowledged writes of each special form, such as "script".
	Forms map[string]int `json:"writes_by_form,omitempty"`
}

// PortActivityOf counts the operations of a history that went through a port and had returned by a time.
func PortActivityOf(port Port, ops []history.Op, until time.Duration) PortActivity {
	a := PortActivity{Port: port, Forms: make(map[string]int)}
	for i := range ops {
		switch op := &ops[i]; {
		case Port(op.Port) != port || op.Return > until:
		case op.Outcome == history.Refused:
			a.Refused++
		case op.Outcome == history.NotApplied:
			a.NotApplied++
		case op.Outcome == history.Unknown:
			a.Unknown++
		case !op.Writes():
			a.Reads++
		default:
			a.Writes++
			if op.Form != "" {
				a.Forms[op.Form]++
			}
		}
	}
	return a
}

// Add adds the counts of another history.
func (a *PortActivity) Add(more PortActivity) {
	a.Reads += more.Reads
	a.Writes += more.Writes
	a.Refused += more.Refused
	a.NotApplied += more.NotApplied
	a.Unknown += more.Unknown
	if a.Forms == nil {
		a.Forms = make(map[string]int)
	}
	for form, n := range more.Forms {
		a.Forms[form] += n
	}
}

// Enough returns an error unless the port completed so many reads, as many writes, and a write of
// each of its forms. A port that only fails violates nothing, so no checker would notice it.
func (a *PortActivity) Enough(least int) error {
	if a.Reads < least || a.Writes < least {
		return fmt.Errorf("port %s completed only %d reads and %d writes; a valid run needs at least %d of each", a.Port, a.Reads, a.Writes, least)
	}
	var errs []error
	for _, form := range formsOf[a.Port] {
		if a.Forms[form] == 0 {
			errs = append(errs, fmt.Errorf("port %s acknowledged no %s write", a.Port, form))
		}
	}
	return errors.Join(errs...)
}
