package main

import "testing"

func TestEveryRowHasItsOwnLabel(t *testing.T) {
	seen := map[string]bool{}
	for _, r := range tableRows() {
		if seen[r.label()] {
			t.Errorf("two rows are called %q", r.label())
		}
		seen[r.label()] = true
	}
}

func TestCellsOfTheTable(t *testing.T) {
	for _, c := range []struct{ got, want string }{
		{grouped(7.4), "7"},
		{grouped(999.6), "1,000"},
		{grouped(1_234_567), "1,230,000"},
		{ratioCell([]float64{3.14, 2, 5}), "3.1 (2.0 to 5.0)"},
		{ratioCell([]float64{1.5, 0.999, 0.5}), "**1.00** (0.50 to 1.50)"},
		{ratioCell(nil), "-"},
	} {
		if c.got != c.want {
			t.Errorf("got %s, want %s", c.got, c.want)
		}
	}
}
