package main

import (
	"io"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
)

func TestRowsRunWithWhatTheyNeed(t *testing.T) {
	selected := []string{"list-tag", "restore-new-killed"}
	for want, rows := range map[string][]largeRow{
		"backup export restore-new restore-new-killed list-tag": planRows(selected, false, false),
		"restore-new restore-new-killed list-tag":               planRows(selected, true, true),
		"list": planEtcdRows(selected),
	} {
		var got []string
		for _, r := range rows {
			got = append(got, r.name)
		}
		if !slices.Equal(got, strings.Fields(want)) {
			t.Errorf("got %v, want %s", got, want)
		}
	}
}

func TestAFailedRoundDoesNotShiftTheRatios(t *testing.T) {
	if got := ratiosOfRounds(map[int]float64{1: 10, 2: 60}, map[int]float64{2: 20, 3: 5}); !slices.Equal(got, []float64{3}) {
		t.Errorf("got %v, want [3]", got)
	}
}

func TestScanCheck(t *testing.T) {
	for output, valid := range map[string]bool{"a\t\n\nb\tx\n": true, "b\tx\na\tx\n": false, "a\tx\na\tx\n": false, "a\t\nb\txx\n": false} {
		check := &scanCheck{keyBytes: 1, valueBytes: 1}
		_, err := io.Copy(check, iotest.OneByteReader(strings.NewReader(output)))
		if (err == nil) != valid || (check.records == 2) != valid {
			t.Errorf("%q: %d records, %v", output, check.records, err)
		}
	}
}
