package backupjob

import (
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
)

func TestGapsAreBoundedButNotForgotten(t *testing.T) {
	p := &adminv1.BackupProgress{}
	for at := int64(10); at <= 1000; at += 10 {
		openGap(p, time.UnixMicro(at))
		openGap(p, time.UnixMicro(at+1)) // A successor notices it again.
		closeGap(p, time.UnixMicro(at+5))
	}
	if len(p.Gaps) != maxGaps || p.Gaps[0].FromUs != 10 || p.Gaps[maxGaps-1].FromUs != 1000 || p.Gaps[maxGaps-1].ToUs != 1005 {
		t.Error(p.Gaps)
	}
}
