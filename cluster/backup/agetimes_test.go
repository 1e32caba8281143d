package backup_test

import (
	"bytes"
	"flag"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

var (
	ageDir      = flag.String("age.dir", "", "write the location of a schedule to this directory")
	ageSchedule = flag.String("age.schedule", "hourly", "that schedule: hourly, daily, follow or standby")
	ageFor      = flag.Duration("age.for", 0, "how long it has run (default its retention period)")
	ageShards   = flag.Int("age.shards", 6, "number of shards")
	ageKvctl    = flag.String("age.kvctl", "", "kvctl to run on generated locations")
	ageBefore   = flag.String("age.before", "", "an earlier kvctl, whose output must be the same on troubled locations")
)

func TestWriteAgedLocation(t *testing.T) {
	s, known := manualSchedules[*ageSchedule]
	if *ageDir == "" {
		t.Skip("this is a tool; pass -age.dir")
	} else if !known {
		t.Fatalf("the manual has no schedule %q", *ageSchedule)
	}
	if *ageFor > 0 {
		s.keep = *ageFor
	}
	a := agedLocation(t, s, s.keep, *ageShards)
	a.must(a.store.saveTo(*ageDir))
}

// runKvctl returns the output and the exit code of a command, and its CPU time.
func runKvctl(t *testing.T, kvctl, command, dir string) (result string, code int, cpu time.Duration) {
	var stdout, stderr bytes.Buffer
	cmd := exec.CommandContext(t.Context(), kvctl, append(strings.Fields("backup "+command), "--from", dir)...)
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	if err := cmd.Run(); cmd.ProcessState == nil {
		t.Fatal(err)
	}
	state := cmd.ProcessState
	return fmt.Sprintf("%s\n%s", &stdout, &stderr), state.ExitCode(), state.UserTime() + state.SystemTime()
}

// The times are only reported. TestCommandsCostTheSumOfBackupsAndSegments counts the work.
func TestKvctlOnAgedLocations(t *testing.T) {
	if *ageKvctl == "" {
		t.Skip("this is a benchmark; run make bench-age")
	}
	commands := []string{"list", "prune --dry-run --keep-within 7d --keep 4w,6m", "verify", "verify --all --read"}
	first := make(map[string]time.Duration)
	for _, days := range []time.Duration{10, 30} {
		a, dir := agedLocation(t, manualSchedules["hourly"], days*day, *ageShards), t.TempDir()
		a.must(a.store.saveTo(dir))
		for _, command := range commands {
			least := time.Hour
			for range 3 {
				output, code, cpu := runKvctl(t, *ageKvctl, command, dir)
				if code != 0 {
					t.Fatalf("%s exits with code %d: %s", command, code, output)
				}
				least = min(least, cpu)
			}
			if first[command] == 0 {
				first[command] = least
			}
			t.Logf("%d days: %-46s %.2f s of CPU, %.1f times that of 10 days", days, command, least.Seconds(), least.Seconds()/first[command].Seconds())
		}
	}
}

func TestKvctlAnswersAsBefore(t *testing.T) {
	if *ageKvctl == "" || *ageBefore == "" {
		t.Skip("this needs two programs; run make bench-age BEFORE=path/to/kvctl")
	}
	codes := make(map[int]int)
	for seed := *troubleSeed; seed < *troubleSeed+max(*troubleRuns, 20); seed++ {
		dir := filepath.Join(t.TempDir(), "location")
		if err := troubledLocation(t, seed).saveTo(dir); err != nil {
			t.Fatal(err)
		}
		for _, command := range []string{"list -o json", "verify", "verify --all --read", "prune --dry-run --keep-last 2 --free-now", "prune --dry-run --keep 2d"} {
			got, code, _ := runKvctl(t, *ageKvctl, command, dir)
			want, wantCode, _ := runKvctl(t, *ageBefore, command, dir)
			if codes[code]++; got != want || code != wantCode {
				t.Errorf("seed %d: %s exits with code %d:\n%s\nand did with %d:\n%s", seed, command, code, got, wantCode, want)
			}
		}
	}
	t.Logf("commands by exit code: %v", codes)
}
