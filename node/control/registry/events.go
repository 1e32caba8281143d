package registry

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
)

const (
	eventPrefix    = "event/"
	eventNumberKey = "event-number"
	// keptEvents is how many events there are room for: a new one takes the oldest one's key.
	keptEvents = 512
)

// EventNumberKey is the key of the counter that numbers events.
func EventNumberKey() []byte { return []byte(eventNumberKey) }

// EventEntry is what is kept of an event until its place is needed.
func EventEntry(e *adminv1.Event) Entry {
	return encode(eventPrefix+strconv.FormatUint(e.GetNumber()%keptEvents, 10), e)
}

// Events are those after a number that are kept, oldest first.
func Events(scan Scan, after uint64) ([]*adminv1.Event, error) {
	var events []*adminv1.Event
	err := scan(func(k, value []byte, _ uint64) error {
		key := string(k)
		if !strings.HasPrefix(key, eventPrefix) {
			return nil
		}
		var e adminv1.Event
		if err := decode(key, value, &e); err != nil {
			return err
		}
		if e.GetNumber() > after {
			events = append(events, &e)
		}
		return nil
	})
	slices.SortFunc(events, func(a, b *adminv1.Event) int { return cmp.Compare(a.GetNumber(), b.GetNumber()) })
	return events, err
}
