package health

import (
	"fmt"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
)

// DeleteJob is the progress of a range delete that the cluster runs.
type DeleteJob struct {
	ID           string    `json:"id"`
	User         string    `json:"user,omitempty"`
	State        string    `json:"state"` // running, done, canceled or failed
	Started      time.Time `json:"started"`
	Ended        time.Time `json:"ended,omitzero"`
	Percent      uint32    `json:"percent"` // of its slots
	Deleted      uint64    `json:"deleted"`
	Skipped      uint64    `json:"skipped,omitempty"` // because they were written after the start
	Undercounted bool      `json:"undercounted,omitempty"`
	Note         string    `json:"note,omitempty"` // why it is slow, or has ended early
}

// DeleteJobOf converts a node's answer.
func DeleteJobOf(job *adminv1.DeleteJob) DeleteJob {
	j := DeleteJob{
		ID: job.Id, User: job.User, State: strings.ToLower(strings.TrimPrefix(job.State.String(), "DELETE_JOB_STATE_")),
		Started: time.UnixMicro(int64(job.StartedUs)).UTC(), Percent: 100 * job.SlotsDone / max(job.Slots, 1),
		Deleted: job.Deleted, Skipped: job.GetSkipped(), Undercounted: job.Undercounted, Note: job.Error.GetMessage(),
	}
	if job.EndedUs != 0 {
		j.Ended = time.UnixMicro(int64(job.EndedUs)).UTC()
	}
	if job.Yielding && j.Note == "" {
		j.Note = "it is yielding to clients"
	}
	if j.Skipped > 0 {
		j.Note = strings.TrimPrefix(j.Note+"; "+j.Remainder(), "; ")
	}
	return j
}

// Remainder describes the skipped keys.
func (j DeleteJob) Remainder() string {
	return "the job has left " + english.Plural(int(j.Skipped), "key that was", "keys that were") + " written after its start"
}

// Count formats the number of deleted keys.
func (j DeleteJob) Count() string {
	if j.Undercounted {
		return "at least " + humanize.Comma(int64(j.Deleted))
	}
	return humanize.Comma(int64(j.Deleted))
}

func (j DeleteJob) String() string {
	return strings.TrimSuffix(fmt.Sprintf("%s: %s, %d%%, %s keys deleted; %s", j.ID, j.State, j.Percent, j.Count(), j.Note), "; ")
}
