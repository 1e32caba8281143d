package store

import (
	"strings"
	"testing"

	"github.com/ringfort/ringfort/raftstore/group/grouptest"
	"github.com/ringfort/ringfort/raftstore/storage/compaction"
)

func TestAJobTruncatesOnlyALogThatNoMemberNeeds(t *testing.T) {
	grouptest.Run(t, func(t *testing.T, r *grouptest.Replica) {
		const size = 256 << 10
		r.Put("a", strings.Repeat("v", size))
		r.Put("a", "small")
		for _, needed := range []bool{true, false} {
			if !needed {
				r.Role().Transport().SetRetainFrom(r.Status().LastIndex + 1)
			}
			job := compaction.New(r.Engine(), compaction.Options{Groups: r.Groups})
			grouptest.Must(t, job.Run(t.Context()))
			if bytes, warnings := r.Log().Bytes(), job.Result().Warnings; (bytes >= size) != needed || (len(warnings) > 0) != needed {
				t.Errorf("needed %t: the log has %d bytes, with the warnings %q", needed, bytes, warnings)
			}
		}
	})
}
