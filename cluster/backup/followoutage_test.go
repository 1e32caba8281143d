package backup_test

import (
	"context"
	"fmt"
	"iter"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/backup/recording"
)

// outages is a feed whose first watches stall and then fail, each with the next error.
type outages struct {
	recording.Feed
	ends []error
}

func (o *outages) Changes(ctx context.Context, after client.Token) iter.Seq2[client.Changes, error] {
	return func(yield func(client.Changes, error) bool) {
		if !yield(client.Changes{Kind: client.Stalled, Shard: 4, Err: client.ErrUnavailable}, nil) {
			return
		}
		if len(o.ends) > 0 {
			err := o.ends[0]
			o.ends = o.ends[1:]
			time.Sleep(time.Minute)
			yield(client.Changes{Token: after}, err)
		} else if yield(client.Changes{Kind: client.Resumed, Shard: 4}, nil) {
			o.Feed.Changes(ctx, after)(yield)
		}
	}
}

// followThrough follows a cluster, and follows it again through watches that end with the given
// errors. It returns the notes of the second run.
func followThrough(t *testing.T, ends ...error) string {
	l, dir := newLive(t), locations.Dir(t.TempDir())
	end := l.follow(dir, recording.FollowOptions{})
	l.write(20)
	l.must(end())

	var mu sync.Mutex
	var notes strings.Builder
	o := recording.FollowOptions{ClusterID: "c", Every: 10 * time.Second, Now: time.Now}
	o.Note = func(format string, args ...any) {
		mu.Lock()
		defer mu.Unlock()
		fmt.Fprintf(&notes, format+"\n", args...)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- recording.FollowFeed(ctx, l, &outages{recording.WatchFeed{Watcher: l}, ends}, dir, o) }()
	l.write(20)
	time.Sleep(time.Duration(len(ends)) * (time.Minute + 2*recording.TryAgain))
	l.write(20)
	cancel()
	l.must(<-done)
	l.must(l.past(dir, nil, backup.Latest))
	return notes.String()
}

func TestFollowOutlastsWatchesThatGiveUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		notes := followThrough(t, client.ErrUnavailable, client.ErrUnavailable, client.ErrUnavailable)
		if strings.Count(notes, "; retrying\n") != 3 || strings.Contains(notes, "gap") || strings.Contains(notes, "created backup") {
			t.Error(notes)
		}
	})
}

// A shard that returns may have been repaired, so neither its stall nor its return promises anything.
func TestFollowDoesNotDenyAGap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		notes := followThrough(t, client.ErrCompacted)
		if !strings.Contains(notes, "gap") || !strings.Contains(notes, "shard 4 is available again\n") || strings.Contains(notes, "will be recorded") {
			t.Error(notes)
		}
	})
}
