package health

import (
	"fmt"
	"time"
)

func (n Node) clockProblems() []Problem {
	if n.ClockOffset == 0 {
		return nil
	}
	offset, direction := time.Duration(n.ClockOffset*float64(time.Second)), "ahead of"
	if offset < 0 {
		direction = "behind"
	}
	return []Problem{{
		Code: ClockOffset,
		What: fmt.Sprintf("the clock of %s is %v %s most other nodes", n.Label(), offset.Abs().Round(100*time.Millisecond), direction),
		Hint: "check the time synchronization (NTP) of its machine; the node needs no restart",
	}}
}
