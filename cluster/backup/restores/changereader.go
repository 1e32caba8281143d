package restores

import (
	"context"
	"iter"
	"sync"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
)

const (
	// A changeReader fetches up to segmentsAtOnce segments ahead, within aheadBytes, and keeps keptBytes.
	aheadBytes = tailBatch * backup.SegmentBytes
	keptBytes  = 2 * aheadBytes
)

// changeReader reads the recorded changes for restores and standbys. Both read them several times, and a
// short interval makes thousands of small packs, so it fetches ahead and keeps what fits. It is safe for
// concurrent use, and needs only its first two fields.
type changeReader struct {
	from locations.Storage
	keys backup.Keys

	mu    sync.Mutex
	kept  map[string][]byte // intact packs, by checksum
	bytes int
}

// fetched is a segment with its packs, or the reason why they cannot be read.
type fetched struct {
	*backup.Segment
	packs [][]byte
	err   error
	done  chan struct{}
}

// fetch yields the segments in order.
func (r *changeReader) fetch(ctx context.Context, segments []*backup.Segment) iter.Seq[*fetched] {
	return func(yield func(*fetched) bool) {
		var fetching sync.WaitGroup
		defer fetching.Wait()
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		var ahead []*fetched
		var bytes int64
		for len(segments)+len(ahead) > 0 {
			for len(segments) > 0 && len(ahead) < locations.ObjectsAtOnce && bytes < aheadBytes {
				f := &fetched{Segment: segments[0], done: make(chan struct{})}
				fetching.Go(func() { r.load(ctx, f) })
				segments, ahead, bytes = segments[1:], append(ahead, f), bytes+f.PackBytes()
			}
			f := ahead[0]
			if <-f.done; !yield(f) {
				return
			}
			ahead[0] = nil
			ahead, bytes = ahead[1:], bytes-f.PackBytes()
		}
	}
}

func (r *changeReader) load(ctx context.Context, f *fetched) {
	defer close(f.done)
	for _, pack := range f.Packs {
		r.mu.Lock()
		data := r.kept[pack.SHA256]
		r.mu.Unlock()
		if data == nil {
			if data, f.err = pack.Load(ctx, r.from); f.err != nil {
				return
			}
			r.keep(pack.SHA256, data)
		}
		f.packs = append(f.packs, data)
	}
}

// keep evicts nothing, because every pass begins with the first packs.
func (r *changeReader) keep(checksum string, data []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.kept == nil {
		r.kept = make(map[string][]byte)
	}
	if r.kept[checksum] == nil && r.bytes+cap(data) <= keptBytes {
		r.kept[checksum] = data
		r.bytes += cap(data)
	}
}

// keepOnly forgets the packs of all other segments.
func (r *changeReader) keepOnly(segments []*backup.Segment) {
	r.mu.Lock()
	before := r.kept
	r.kept, r.bytes = nil, 0
	r.mu.Unlock()
	for _, pack := range backup.PacksOf(segments) {
		if data := before[pack.SHA256]; data != nil {
			r.keep(pack.SHA256, data)
		}
	}
}

// decode calls fn for each change set of a segment.
func (r *changeReader) decode(f *fetched, fn func(*kvv1.ChangeSet) error) error {
	if f.err != nil {
		return f.err
	}
	for i, data := range f.packs {
		if err := backup.DecodePack(data, r.keys, &f.Packs[i], f.ToKey, fn); err != nil {
			return err
		}
	}
	return nil
}
