package rangecheck

import (
	"context"
	"slices"

	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/keyrange"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/data/watchhub"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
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
	condition   int
	keys        keyrange.Range
	after, upTo uint64
	onlyPuts    bool // deletes leave an empty range empty
}

func (s *search) selects(c *state.Change) bool {
	ignored := s.onlyPuts && (c.Kind == state.ChangeDelete || c.Kind == state.ChangeExpire || c.Kind == state.ChangeFlush)
	return !ignored && s.after < c.Version && c.Version <= s.upTo && s.keys.Contains(c.Key)
}

// findChange reads the history once for all searches, if it has what that needs.
func (l *localCheck) findChange(ctx context.Context, tail watchhub.Reader, searches []search) (Result, error) {
	for _, s := range searches {
		if s.after > s.upTo {
			return Result{}, kverr.New(kverr.Invalid, "shard %d has not reached version %d: the token is from another cluster "+
				"or from writes that the shard has lost; read the keys again", tail.Record().Shard, s.after)
		}
	}
	searches = slices.DeleteFunc(searches, func(s search) bool { return s.after == s.upTo })
	if len(searches) == 0 {
		return Result{Verdict: Unchanged}, nil
	}
	res, err := l.newPass(searches).run(ctx, tail)
	if err != nil || res.Verdict != Compacted || len(searches) == 1 {
		return res, err
	}
	// After a merge, the oldest version of some slots can precede the history of the others.
	res = Result{}
	for i := 0; i < len(searches) && res.Verdict != Changed; i++ {
		one, err := l.newPass(searches[i:i+1]).run(ctx, tail)
		if err != nil {
			return Result{}, err
		}
		res.add(one)
	}
	return res, nil
}

// findChangeSinceShared is findChange for the conditions that use the shared versions. It takes those
// one at a time, because a search for each pair of a condition and a version could exhaust the memory.
func (l *localCheck) findChangeSinceShared(ctx context.Context, tail watchhub.Reader, slots shardmap.Arc) (Result, error) {
	var searches []search
	for _, since := range l.Shared {
		if !since.Arc.Overlaps(slots) || since.Version == tail.UpTo() {
			continue
		}
		arc := shardmap.Arc{From: max(slots.From, since.Arc.From), To: min(slots.To, since.Arc.To)}
		searches = searches[:0]
		for i := range l.Conditions {
			if keys, ok := l.Conditions[i].InSlots(arc); ok && l.Conditions[i].usesShared() {
				searches = append(searches, search{condition: i, keys: keys, after: since.Version, upTo: tail.UpTo()})
			}
		}
		if arc.From > slots.From { // the first is free, or the work would grow with the number of shards
			l.work += len(l.Conditions)
		}
		if l.work > maxWork {
			return Result{Verdict: Compacted}, nil
		}
		if res, err := l.findChange(ctx, tail, searches); err != nil || res.Verdict != Unchanged {
			return res, err
		}
	}
	return Result{Verdict: Unchanged}, nil
}

// pass is one read of the history for some searches.
type pass struct {
	*localCheck
	searches  []search
	set       keyrange.Set
	query     watchhub.Query
	condition int // that the verdict is about
}

func (l *localCheck) newPass(searches []search) *pass {
	first, ranges := &searches[0], make([]keyrange.Range, len(searches))
	q := watchhub.Query{Slots: first.keys.Slots, After: first.after}
	for i, s := range searches {
		ranges[i] = s.keys
		q.Slots.From, q.Slots.To = min(q.Slots.From, s.keys.Slots.From), max(q.Slots.To, s.keys.Slots.To)
		q.After, q.UpTo = min(q.After, s.after), max(q.UpTo, s.upTo)
	}
	return &pass{localCheck: l, searches: searches, set: keyrange.NewSet(ranges), query: q, condition: first.condition}
}

func (p *pass) run(ctx context.Context, tail watchhub.Reader) (Result, error) {
	if p.work += searchWork; p.work > maxWork {
		return Result{Verdict: Compacted, Condition: p.condition}, nil
	}
	verdict, err := p.searchBuffer(tail)
	if kverr.KindOf(err) == kverr.Compacted && p.checker.opts.History != nil {
		verdict, err = p.searchFiles(ctx)
	}
	if kverr.KindOf(err) == kverr.Compacted {
		verdict, err = Compacted, nil
	}
	return Result{Verdict: verdict, Condition: p.condition}, err
}

// compareFlush is compare for a change that may have deleted any key of its database and slot.
func (p *pass) compareFlush(c *state.Change) Verdict {
	flush := state.FlushOf(c.Key)
	p.work += len(p.searches)
	for _, s := range p.searches {
		if !s.onlyPuts && s.after < c.Version && c.Version <= s.upTo && reaches(&flush, s.keys) {
			p.condition = s.condition
			return Changed
		}
	}
	return Unchanged
}

func reaches(f *state.Flush, keys keyrange.Range) bool {
	return f.Slots.Overlaps(keys.Slots) && (keys.Database == database.All || f.Databases.Has(keys.Database))
}

func (p *pass) compare(changes []state.Change) Verdict {
	for i := range changes {
		if changes[i].Kind == state.ChangeFlush && p.compareFlush(&changes[i]) == Changed {
			return Changed
		}
		for at := range p.set.Spanning(changes[i].Key) {
			if p.work++; p.searches[at].selects(&changes[i]) {
				p.condition = p.searches[at].condition
				return Changed
			}
		}
		if p.work++; p.work > maxWork {
			return Compacted
		}
	}
	return Unchanged
}

func (p *pass) searchBuffer(tail watchhub.Reader) (Verdict, error) {
	reader, err := tail.Fork(p.query.After)
	if err != nil {
		return 0, err
	}
	for reader.UpTo() < p.query.UpTo {
		entries, err := reader.Take(takeBytes)
		if err != nil {
			return 0, err
		}
		for _, changes := range entries {
			if verdict := p.compare(changes); verdict != Unchanged {
				return verdict, nil
			}
		}
	}
	return Unchanged, nil
}

func (p *pass) searchFiles(ctx context.Context) (Verdict, error) {
	files, q := p.checker.opts.History, p.query
	if !files.Recording() || q.After < files.Floor(q.Slots, q.UpTo) {
		return Compacted, nil
	}
	for _, s := range p.searches {
		for _, bounds := range s.keys.Stored() {
			q.Ranges = append(q.Ranges, watchhub.Range(bounds))
		}
	}
	for q.After < q.UpTo {
		if p.fileBytes >= maxFileBytes {
			return Compacted, nil
		}
		select {
		case p.checker.fileReads <- struct{}{}:
		case <-ctx.Done():
			return 0, kverr.New(kverr.Deadline, "reading the change history took too long: %w", ctx.Err())
		}
		page, err := files.Read(ctx, q)
		verdict := p.compare(page.Changes)
		<-p.checker.fileReads
		p.fileBytes += page.Read
		if err != nil {
			return 0, err
		}
		if verdict != Unchanged {
			return verdict, nil
		}
		q.After = page.UpTo
	}
	return Unchanged, nil
}
