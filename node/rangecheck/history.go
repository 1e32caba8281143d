package rangecheck

import (
	"context"

	"github.com/ringfort/ringfort/internal/keyrange"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/watchhub"
	"github.com/ringfort/ringfort/raftstore/state"
)

const (
	// maxFileBytes is how much of its history files a node reads for one check.
	maxFileBytes = 64 << 20
	// maxFileReads bounds the pages of those files that all checks hold in memory.
	maxFileReads = 4
	// maxWork bounds the changes in memory that a node compares for one check. A search counts as searchWork more.
	maxWork    = 4 << 20
	searchWork = 256
	takeBytes  = 1 << 20
)

// search selects the changes that make a condition false.
type search struct {
	keys     keyrange.Range
	after    uint64
	onlyPuts bool // deletes leave an empty range empty
}

func (s search) finds(changes []state.Change) bool {
	for i := range changes {
		c := &changes[i]
		ignored := s.onlyPuts && (c.Kind == state.ChangeDelete || c.Kind == state.ChangeExpire)
		if !ignored && s.keys.Contains(c.Key) {
			return true
		}
	}
	return false
}

// findChange searches at least up to the position of tail.
func (l *localCheck) findChange(ctx context.Context, tail watchhub.Reader, s search) (Verdict, error) {
	upTo := tail.UpTo()
	if s.after > upTo {
		return 0, kverr.New(kverr.Invalid, "shard %d has not reached version %d: the token is from another cluster "+
			"or from writes that the shard has lost; read the keys again", tail.Record().Shard, s.after)
	}
	if s.after == upTo {
		return Unchanged, nil
	}
	if l.work += searchWork; l.work > maxWork {
		return Compacted, nil
	}
	verdict, err := l.searchBuffer(tail, s)
	if kverr.KindOf(err) == kverr.Compacted && l.checker.opts.History != nil {
		verdict, err = l.searchFiles(ctx, s, upTo)
	}
	if kverr.KindOf(err) == kverr.Compacted {
		return Compacted, nil
	}
	return verdict, err
}

func (l *localCheck) searchBuffer(tail watchhub.Reader, s search) (Verdict, error) {
	reader, err := tail.Fork(s.after)
	if err != nil {
		return 0, err
	}
	for reader.UpTo() < tail.UpTo() {
		entries, err := reader.Take(takeBytes)
		if err != nil {
			return 0, err
		}
		for _, changes := range entries {
			l.work += len(changes)
			if s.finds(changes) {
				return Changed, nil
			}
		}
	}
	return Unchanged, nil
}

func (l *localCheck) searchFiles(ctx context.Context, s search, upTo uint64) (Verdict, error) {
	files := l.checker.opts.History
	if !files.Recording() || s.after < files.Floor(s.keys.Slots, upTo) {
		return Compacted, nil
	}
	q := watchhub.Query{Slots: s.keys.Slots, After: s.after, UpTo: upTo}
	for _, bounds := range s.keys.Stored() {
		q.Ranges = append(q.Ranges, watchhub.Range(bounds))
	}
	for q.After < upTo {
		if l.fileBytes >= maxFileBytes {
			return Compacted, nil
		}
		select {
		case l.checker.fileReads <- struct{}{}:
		case <-ctx.Done():
			return 0, kverr.New(kverr.Deadline, "reading the change history took too long: %w", ctx.Err())
		}
		page, err := files.Read(ctx, q)
		found := s.finds(page.Changes)
		<-l.checker.fileReads
		l.fileBytes += page.Read
		if err != nil {
			return 0, err
		}
		if found {
			return Changed, nil
		}
		q.After = page.UpTo
	}
	return Unchanged, nil
}
