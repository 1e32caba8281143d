package backupjob

import (
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
)

// maxGaps bounds the schedule's entry. Beyond it, the oldest gaps are reported as one.
const maxGaps = 32

// openGap records that the times after from cannot be restored. It absorbs the gaps that it overlaps.
func openGap(p *adminv1.BackupProgress, from time.Time) {
	gap := &adminv1.RecordingGap{FromUs: from.UnixMicro()}
	var gaps []*adminv1.RecordingGap
	for _, earlier := range p.Gaps {
		if earlier.ToUs == 0 || earlier.ToUs > gap.FromUs {
			gap.FromUs = min(gap.FromUs, earlier.FromUs)
		} else {
			gaps = append(gaps, earlier)
		}
	}
	p.Gaps = append(gaps, gap)
	if len(p.Gaps) > maxGaps {
		p.Gaps[1].FromUs = p.Gaps[0].FromUs
		p.Gaps = p.Gaps[1:]
	}
}

// closeGap ends the open gap, if there is one, now that the time until is restorable.
func closeGap(p *adminv1.BackupProgress, until time.Time) {
	for _, gap := range p.Gaps {
		switch backup := p.GetLast().GetUnixUs(); {
		case gap.ToUs != 0:
		case backup > gap.FromUs:
			gap.ToUs = backup
		case until.UnixMicro() > gap.FromUs: // The schedule does not know the backup that has ended it.
			gap.ToUs = until.UnixMicro()
		}
	}
}
