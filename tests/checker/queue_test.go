package checker

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/tests/history"
)

// queueHistory reads operations such as "push ab", which has one for each letter, "pop -" for an empty
// queue, and "inspect ab/c" with the claimed elements after the slash. After the kind, ? is an unknown
// outcome, ! is not applied, 0 found nothing, and & overlaps the previous operation.
func queueHistory(text string) (ops []history.Op) {
	for step := range strings.SplitSeq(text, ", ") {
		word, values, _ := strings.Cut(step, " ")
		for _, value := range values {
			at := time.Duration(2 * len(ops))
			op := history.Op{
				Kind: history.Kind(strings.TrimRight(word, "?!0&")), Key: "q", Value: strings.Trim(string(value), "-"),
				Call: at, Return: at + 1, Outcome: history.Done,
			}
			switch word[len(op.Kind):] {
			case "?":
				op.Outcome = history.Unknown
			case "!":
				op.Outcome = history.NotApplied
			case "&":
				op.Call -= 2
			case "":
				op.Sum = 1
			}
			if waiting, claimed, found := strings.Cut(values, "/"); found {
				op.Leaves = []history.Leaf{{List: strings.Split(waiting, "")}, {List: strings.Split(claimed, "")}}
				return append(ops, op)
			}
			ops = append(ops, op)
		}
	}
	return ops
}

func TestQueue(t *testing.T) {
	for want, histories := range map[Anomaly][]string{
		"": {
			"push abcde, pop a, claim bc, finish b, inspect de/c",
			"push a, push& b, pop ba-, inspect /",
			"push ab, pop b, pop& a, inspect /",
			"push? ab, push c, pop c-a, inspect /",
			"pop? -, push ab, pop b, inspect /",
			"push ab, claim? -, pop b, inspect /a",
			"push ab, claim ab, finish? ab, inspect /b",
			"push abc, pop a, claim b",
		},
		LostElement: {
			"push a, inspect /",
			"push a, pop! -, inspect /",
			"push ab, pop? -, inspect /",
			"push ab, pop b, pop? -, inspect /",
			"push a, pop -, pop? -, inspect /",
			"push a, claim? -, inspect /",
			"push a, claim a, inspect /",
			"push a, claim a, finish! a, inspect /",
			"push a, claim a, finish0 a, inspect /a",
		},
		DuplicateElement: {
			"push a, pop aa",
			"push? a, inspect aa/",
			"push a, pop a, inspect a/",
			"push a, pop a, inspect /a",
			"push a, claim? -, inspect a/a",
			"push a, claim? --, inspect /aa",
			"push a, claim a, finish a, inspect /a",
		},
		Overtaken: {
			"push ab, pop ba",
			"push a, pop -a",
			"push ab, claim b, inspect a/b",
			"push ab, inspect ba/",
			"push ab, pop? -, inspect a/",
		},
		GhostElement: {"push a, claim! -, inspect /a", "push ab, claim? -, inspect /ab"},
		Garbage:      {"pop a", "inspect a/", "inspect /a"},
		DirtyRead:    {"push! a, pop a"},
		FutureRead:   {"pop a, push a"},
	} {
		for _, text := range histories {
			v := Queue(queueHistory(text))
			other := slices.ContainsFunc(v.Violations, func(found Violation) bool { return found.Anomaly != want })
			if other || v.Checked == 0 || want != "" && v.Err() == nil {
				t.Errorf("%s: got %v, want %q", text, v.Err(), want)
			}
		}
	}
}
