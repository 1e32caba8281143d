package backup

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
)

// outages is a feed whose first watches stall and then fail, each with the next error.
type outages struct {
	feed
	ends []error
}

func (o *outages) changes(ctx context.Context, after client.Token) iter.Seq2[client.Changes, error] {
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
			o.feed.changes(ctx, after)(yield)
		}
	}
}

// followThrough follows a cluster, and follows it again through watches that end with the given
// errors. It returns the notes of the second run.
func followThrough(t *testing.T, ends ...error) string {
	l, dir := newLive(t), Dir(t.TempDir())
	end := l.follow(dir, FollowOptions{})
	l.write(20)
	l.must(end())

	var mu sync.Mutex
	var notes strings.Builder
	o := FollowOptions{ClusterID: "c", Every: 10 * time.Second, Now: time.Now}
	o.Note = func(format string, args ...any) {
		mu.Lock()
		defer mu.Unlock()
		fmt.Fprintf(&notes, format+"\n", args...)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- follow(ctx, l, &outages{watchFeed{l}, ends}, dir, o) }()
	l.write(20)
	time.Sleep(time.Duration(len(ends)) * (time.Minute + 2*tryAgain))
	l.write(20)
	cancel()
	l.must(<-done)
	l.must(l.past(dir, nil, Latest))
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
