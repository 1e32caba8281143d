package client

import "testing"

func TestChooseRemedy(t *testing.T) {
	for name, tc := range map[string]struct {
		run  runFacts
		want remedy
	}{
		"a first conflict of a commit":     {runFacts{conflicts: 1}, remedyPause},
		"many quick conflicts of a commit": {runFacts{conflicts: 9}, remedyPause},
		"a starved commit":                 {runFacts{conflicts: 4, starved: true}, remedyReservation},
		"a commit behind a starved one":    {runFacts{conflicts: 1, starved: true}, remedyReservation},
		"a commit after its reservation":   {runFacts{conflicts: 5, starved: true, reserved: true}, remedyPause},
		"a starved commit, once slow":      {runFacts{conflicts: 4, starved: true, slowRuns: 1}, remedyReservation},
		"a starved commit, twice slow":     {runFacts{conflicts: 4, starved: true, slowRuns: 2}, remedyPause},

		"gets without a commit":         {runFacts{conflicts: 1, cutShort: 1}, remedyAtomicRead},
		"starved gets without a commit": {runFacts{conflicts: 9, cutShort: 9, starved: true}, remedyAtomicRead},
		"slow gets without a commit":    {runFacts{conflicts: 2, cutShort: 2, slowRuns: 2}, remedyAtomicRead},

		"a first conflict of scans":  {runFacts{conflicts: 1, scanned: true}, remedyPause},
		"a second conflict of scans": {runFacts{conflicts: 2, scanned: true}, remedyHold},
		"scans without a commit":     {runFacts{conflicts: 2, cutShort: 2, scanned: true}, remedyHold},
		"starved scans":              {runFacts{conflicts: 4, scanned: true, starved: true}, remedyHold},
		"scans, once slow":           {runFacts{conflicts: 2, scanned: true, slowRuns: 1}, remedyHold},
		"scans, twice slow":          {runFacts{conflicts: 4, scanned: true, starved: true, slowRuns: 2}, remedyPause},

		"gets that end early once":   {runFacts{conflicts: 5, cutShort: 1, snapshots: true}, remedyAtomicRead},
		"gets that end early twice":  {runFacts{conflicts: 2, cutShort: 2, snapshots: true}, remedySnapshots},
		"scans that end early twice": {runFacts{conflicts: 2, cutShort: 2, snapshots: true, scanned: true}, remedyHold},
		"a long run that ends early": {runFacts{conflicts: 1, cutShort: 1, snapshots: true, long: true}, remedySnapshots},
		"scans that outrun a hold":   {runFacts{conflicts: 3, cutShort: 3, snapshots: true, scanned: true}, remedySnapshots},

		"a first conflict of a View's gets":  {runFacts{conflicts: 1, cutShort: 1, snapshots: true, view: true}, remedyAtomicRead},
		"a second conflict of a View's gets": {runFacts{conflicts: 2, cutShort: 2, snapshots: true, view: true}, remedySnapshots},
		"a View with scans":                  {runFacts{conflicts: 1, cutShort: 1, snapshots: true, scanned: true, view: true}, remedySnapshots},
		"a slow View":                        {runFacts{conflicts: 2, cutShort: 2, snapshots: true, scanned: true, slowRuns: 2, view: true}, remedySnapshots},
		"a large View":                       {runFacts{conflicts: 1, cutShort: 1, snapshots: true, large: true, view: true}, remedySnapshots},
		"a large View without snapshots":     {runFacts{conflicts: 1, cutShort: 1, large: true, view: true}, remedyPause},
	} {
		if got := chooseRemedy(tc.run); got != tc.want {
			t.Errorf("%s: got remedy %d, want %d", name, got, tc.want)
		}
	}
}
