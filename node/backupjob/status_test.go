package backupjob

import (
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
)

func TestBS9_ARunnerDropsTheFutureTimesOfItsPredecessor(t *testing.T) {
	const since, now, tomorrow = 1e6, 9e6, 9e10
	p := &adminv1.BackupProgress{
		SinceUs: since, Last: &adminv1.ScheduledBackup{UnixUs: tomorrow}, ChangesUntilUs: tomorrow,
		Gaps: []*adminv1.RecordingGap{{FromUs: 2e6, ToUs: tomorrow}, {FromUs: tomorrow}},
	}
	forgetFuture(p, time.UnixMicro(now))
	if !proto.Equal(p, &adminv1.BackupProgress{SinceUs: since, Gaps: []*adminv1.RecordingGap{{FromUs: 2e6, ToUs: now}, {FromUs: since}}}) {
		t.Error(p)
	}
}
