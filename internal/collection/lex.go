package collection

import (
	"bytes"
	"encoding/binary"
)

// lexKey returns the order key that a limit of a BYLEX range has, or would have as a member. Redis specifies
// such ranges only for equal scores, but they also work there if names ascend with their scores. Rules5
// therefore bisects the scores for the last one whose first member is not above the name.
func (r *run) lexKey(name []byte) []byte {
	keyAt := func(score []byte) []byte { return scoreRecord(Element{Name: name, Value: score}).Key }
	lowest := []byte(r.head.low[:min(len(r.head.low), scoreBytes)])
	if r.rules < Rules5 || r.head.Type != SortedSet || r.head.Count == 0 {
		return keyAt(lowest)
	}
	low, high := binary.BigEndian.Uint64(lowest), binary.BigEndian.Uint64([]byte(r.head.high))
	// Every other probe looks at the very next score, which ends the search as soon as low is the answer.
	for bisect := false; low < high; bisect = !bisect {
		probe := low + 1
		if bisect {
			probe += (high - probe) / 2
		}
		if score, fits := r.firstScoreFrom(probe, name); fits {
			low = score
		} else {
			high = probe - 1
		}
	}
	return keyAt(binary.BigEndian.AppendUint64(nil, low))
}

// firstScoreFrom finds the first member with at least a score, and reports whether it is not above a name.
func (r *run) firstScoreFrom(least uint64, name []byte) (score uint64, fits bool) {
	from := binary.BigEndian.AppendUint64([]byte{scoreSpace}, least)
	r.walk(span{from, r.whole().to}, false, func(e Element) bool {
		score, fits = binary.BigEndian.Uint64(e.Value), bytes.Compare(e.Name, name) <= 0
		return false
	})
	return score, fits
}
