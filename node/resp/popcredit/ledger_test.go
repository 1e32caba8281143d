package popcredit

import (
	"strings"
	"testing"
	"time"
)

func TestAD8_WhatAPopPaysFor(t *testing.T) {
	job, now := `{"body":"`+strings.Repeat("b", 100)+`","id":1}`, time.Unix(1, 0)
	for name, row := range map[string]struct {
		user, value string
		after       time.Duration
		want        bool
	}{
		"wrapped":       {"worker", "[" + job + `, "queue"]`, 0, true},
		"encoded again": {"worker", strings.ReplaceAll(job, ":", ": "), 0, true},
		"another job":   {"worker", strings.Replace(job, "1", "2", 1), 0, false},
		"a part":        {"worker", "prefix" + job[:len(job)-1], 0, false},
		"padded":        {"worker", job + strings.Repeat(" ", allowance+1), 0, false},
		"another user":  {"producer", job, 0, false},
		"too late":      {"worker", job, lifetime, false},
	} {
		var l Ledger
		l.Note(1, "worker", []byte(job), now)
		spend := func() bool { return l.Spend(row.user, []byte(row.value), len(row.value), now.Add(row.after)) }
		if first, second, spent := spend(), spend(), l.Forget(1); first != row.want || second || spent != row.want {
			t.Errorf("%s: paid %t and then %t, and counts as spent: %t", name, first, second, spent)
		}
	}
}
