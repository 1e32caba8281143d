package output

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/ringfort/ringfort/shardmap"
)

// PartialError ends a scan that returned everything except the keys of some slots.
type PartialError struct {
	missing []shardmap.Arc // sorted, and not adjacent
}

func (e *PartialError) Error() string {
	return "the result is partial: slots " + strings.Join(Strings(e.missing, SlotRange), ", ") + " could not be read"
}

// Member lists the missing slots as [from, to), like the JSON of kvctl cluster shards.
func (e *PartialError) Member() Member {
	var ranges []Object
	for _, slots := range e.missing {
		ranges = append(ranges, Object{{"from", slots.From}, {"to", slots.To}})
	}
	return Member{"missing_slots", ranges}
}

// NewPartialError sorts the skipped slot ranges and joins adjacent ones.
func NewPartialError(skipped []shardmap.Arc) *PartialError {
	slices.SortFunc(skipped, func(a, b shardmap.Arc) int { return cmp.Compare(a.From, b.From) })
	e := new(PartialError)
	for _, slots := range skipped {
		if last := len(e.missing) - 1; last >= 0 && e.missing[last].To == slots.From {
			e.missing[last].To = slots.To
		} else {
			e.missing = append(e.missing, slots)
		}
	}
	return e
}

// IsPartial reports whether err wraps a PartialError.
func IsPartial(err error) bool { return errors.As(err, new(*PartialError)) }

// ScanOutcome chooses between the errors of a scan and of its output. The exit code of a partial
// result promises that the rest was written, so it must not hide a failed write.
func ScanOutcome(reading, writing error) error {
	if IsPartial(reading) {
		return cmp.Or(writing, reading)
	}
	return cmp.Or(reading, writing)
}
