package health

import (
	"cmp"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
)

const (
	// maxRecordingLag allows for a takeover between two segments, and for the successor's first one.
	maxRecordingLag = 3 * time.Minute
	// gapWarningTime is how long a gap causes a warning after its end. Nothing can resolve it.
	gapWarningTime = 24 * time.Hour
)

// RecordingGap is a range of time that the recorded changes cannot restore.
type RecordingGap struct {
	From time.Time `json:"from"`
	To   time.Time `json:"to,omitzero"` // zero until a backup has ended the gap
}

func (g RecordingGap) String() string {
	from := g.From.UTC().Format(time.RFC3339Nano)
	if g.To.IsZero() {
		return "after " + from
	}
	return "between " + from + " and " + g.To.UTC().Format(time.RFC3339Nano)
}

func (g RecordingGap) endedBefore(t time.Time) bool { return !g.To.IsZero() && g.To.Before(t) }

// reportedAt returns the time of a status by the clock of the node that has reported it.
func reportedAt(status *adminv1.BackupStatus) time.Time {
	p := status.GetProgress()
	return time.UnixMicro(cmp.Or(p.GetLast().GetUnixUs(), p.GetSinceUs()) + status.GetAgeUs())
}

// recordingLag returns 0 if no changes are recorded.
func recordingLag(status *adminv1.BackupStatus) time.Duration {
	until := status.GetProgress().GetChangesUntilUs()
	if until == 0 || !status.GetSchedule().GetContinuous() {
		return 0
	}
	return reportedAt(status).Sub(time.UnixMicro(until))
}

// gapsOf returns the gaps in the retention period.
func gapsOf(status *adminv1.BackupStatus) (gaps []RecordingGap) {
	keep := time.Duration(status.GetSchedule().GetKeepUs()) * time.Microsecond
	for _, g := range status.GetProgress().GetGaps() {
		gap := RecordingGap{timeOrZero(g.GetFromUs()), timeOrZero(g.GetToUs())}
		if keep == 0 || !gap.endedBefore(reportedAt(status).Add(-keep)) {
			gaps = append(gaps, gap)
		}
	}
	return gaps
}

// recentGaps describes the gaps that cause a warning.
func recentGaps(status *adminv1.BackupStatus) (gaps []string) {
	for _, gap := range gapsOf(status) {
		if !gap.endedBefore(reportedAt(status).Add(-gapWarningTime)) {
			gaps = append(gaps, gap.String())
		}
	}
	return gaps
}
