package backupjob

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/internal/clock"
)

func TestALateBackupYieldsLess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := jobAmong(t, 1)
		j.clock = backup.NewClock(clock.NewVirtual(), nil)
		r := &runner{Job: j, entry: &peerv1.BackupJob{Schedule: &adminv1.BackupSchedule{EveryUs: time.Hour.Microseconds()}}}
		for age, want := range map[time.Duration]time.Duration{time.Hour: 30 * time.Minute, 80 * time.Minute: 10 * time.Minute, 2 * time.Hour: 0} {
			r.progress = &adminv1.BackupProgress{Last: &adminv1.ScheduledBackup{UnixUs: j.now().Add(-age).UnixMicro()}}
			if got := r.timeToYield(); got != want {
				t.Errorf("%v after the last backup, the next one may yield for %v, want %v", age, got, want)
			}
		}
	})
}

func TestBS12_AWeeklyScheduleReadsItsLastBackupOnceADay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := jobAmong(t, 1)
		j.clock = backup.NewClock(clock.NewVirtual(), nil)
		r, last := &runner{Job: j}, &backup.Manifest{Format: 1, Checked: j.now()}
		var days []int
		for hour := 1; hour < 7*24; hour++ {
			time.Sleep(time.Hour)
			if r.claimReading(last, time.Duration(7*24-hour)*time.Hour) {
				days = append(days, hour/24)
			}
		}
		if want := []int{1, 2, 3, 4, 5, 6}; !slices.Equal(days, want) {
			t.Errorf("the backup was read on the days %v, want %v", days, want)
		}
	})
}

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
