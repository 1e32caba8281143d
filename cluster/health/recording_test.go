package health

import (
	"slices"
	"strings"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
)

func TestWarningsAboutTheRecording(t *testing.T) {
	const day = 24 * time.Hour
	ago := func(d time.Duration) int64 { return (100*day - d).Microseconds() }
	for name, tc := range map[string]struct {
		until, gapEnd int64
		listed        int
		want          []Code
	}{
		"open gap":    {ago(time.Minute), 0, 1, []Code{BackupGap}},
		"recent gap":  {ago(time.Minute), ago(time.Hour), 1, []Code{BackupGap}},
		"old gap":     {ago(time.Minute), ago(2 * day), 1, nil},
		"expired gap": {ago(time.Minute), ago(8 * day), 0, nil},
		"catching up": {ago(time.Hour), ago(8 * day), 0, []Code{BackupChangesBehind}},
	} {
		b := new(Report).backupsOf(&adminv1.BackupStatus{
			Schedule: &adminv1.BackupSchedule{Continuous: true, KeepUs: (7 * day).Microseconds()},
			AgeUs:    time.Hour.Microseconds(), MaxAgeUs: day.Microseconds(),
			Progress: &adminv1.BackupProgress{
				Last: &adminv1.ScheduledBackup{UnixUs: ago(time.Hour)}, ChangesUntilUs: tc.until,
				Gaps: []*adminv1.RecordingGap{{FromUs: ago(9 * day), ToUs: tc.gapEnd}},
			},
		})
		if len(b.Gaps) != tc.listed || !slices.EqualFunc(b.Warnings, tc.want, func(p Problem, c Code) bool { return p.Code == c }) {
			t.Errorf("%s: got the gaps %v and the warnings %v", name, b.Gaps, b.Warnings)
		}
	}
}

func TestTheBackupsInAnUnusableLocationAreUnknown(t *testing.T) {
	report := Diagnose(healthy(), time.Time{})
	for want, unusable := range map[bool]map[string]string{false: nil, true: {report.Nodes[0].ID: "its marker is missing"}} {
		b := report.backupsOf(&adminv1.BackupStatus{Schedule: &adminv1.BackupSchedule{}, AgeUs: 1, Unusable: unusable})
		if denied := strings.Contains(b.Warnings[0].What, "has no restorable backup"); b.Unknown() != want || denied == want {
			t.Errorf("with %v: unknown is %t, and the warnings are %v", unusable, b.Unknown(), b.Warnings)
		}
	}
}

func TestWithoutARunnerNoHintBlamesTheLocation(t *testing.T) {
	b := new(Report).backupsOf(&adminv1.BackupStatus{
		Schedule: &adminv1.BackupSchedule{Continuous: true}, AgeUs: 1e9, MaxAgeUs: 2e9,
		Progress: &adminv1.BackupProgress{ChangesUntilUs: 1, Failures: map[string]string{"lease": "no space left"}},
	})
	if len(b.Warnings) != 2 || slices.ContainsFunc(b.Warnings, func(p Problem) bool { return !strings.Contains(p.Hint, "system shard") }) {
		t.Error(b.Warnings)
	}
}
