package recording

import (
	"context"
	"strings"

	"github.com/ringfort/ringfort/cluster/backup"
)

// newestFrom is the number of segments from which a directory is worth the extra write.
const newestFrom = 1000

// newestSegments is the list that a follower writes.
type newestSegments struct {
	inLocation int      // how many segments there are at most, apart from those of other writers
	ids        []string // consecutive ones of this follower, also those that were replaced
}

// listsNewest reports whether the follower keeps the list.
func (f *follower) listsNewest() bool {
	return f.o.Site != nil && f.o.InDirectory && f.newest.inLocation >= newestFrom
}

// addToNewest follows the write of a segment.
func (f *follower) addToNewest(ctx context.Context, s *backup.Segment, replaces bool) {
	n := &f.newest
	if s.Site != nil && s.Site.ListsNewest {
		n.ids = append(n.ids[max(0, len(n.ids)+1-backup.NewestListed):], s.ID)
		_ = f.to.Put(ctx, backup.NewestPrefix+f.o.ClusterID, []byte(strings.Join(n.ids, "\n"))) // a standby also reads the directory
	} else {
		n.ids = nil
	}
	if !replaces {
		n.inLocation++
	}
}
