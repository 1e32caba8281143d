package history

import (
	"errors"
	"io"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/raftstore/history/changes"
)

// writebackBytes is how often a writer asks the kernel to start writing, which keeps syncs short.
const writebackBytes = 1 << 20

// writer appends to one file. After an error it can only be sealed or closed.
type writer struct {
	indexer
	number   uint64
	out      vfs.File
	paced    io.Writer // out, with early writeback
	begun    uint64    // a version near the first one in the file
	bytes    int64
	unsynced bool
	frames   compressor
}

// newWriter creates a file for first and the spans that follow it.
func (s *Store) newWriter(first Span) (*writer, error) {
	number := s.dir.last.Add(1)
	out, err := s.dir.create(number)
	if err != nil {
		return nil, err
	}
	paced := vfs.NewSyncingFile(out, vfs.SyncingFileOptions{BytesPerSync: writebackBytes})
	return &writer{indexer: newIndexer(first), number: number, out: out, paced: paced, begun: first.UpTo}, nil
}

// append extends the file up to a version. It returns the buffer for reuse.
func (w *writer) append(buffer []byte, entries []changes.Entry, upTo uint64) ([]byte, error) {
	b, version := beginFrame(buffer), w.UpTo
	for _, e := range entries {
		for i := range e.Changes {
			c := &e.Changes[i]
			if len(b) >= frameBytes && c.Version != version {
				if err := w.writeFrame(b, version); err != nil {
					return b, err
				}
				b = beginFrame(b)
			}
			b, version = changes.AppendChange(b, c), c.Version
			w.addChange(c)
		}
	}
	return b, w.writeFrame(b, upTo)
}

func (w *writer) writeFrame(b []byte, upTo uint64) error {
	n, err := w.paced.Write(w.frames.finishFrame(b, Span{w.Slots, w.UpTo, upTo}))
	w.bytes += int64(n)
	w.unsynced = true
	if err == nil {
		w.addFrame(n, len(b), upTo)
	}
	return err
}

func (w *writer) sync() error {
	if !w.unsynced {
		return nil
	}
	w.unsynced = false
	return w.out.SyncData()
}

func (w *writer) file() *file { return &file{w.snapshot(), w.number, w.bytes} }

// seal completes the file. The result can be read even after an error, since reads verify it.
func (w *writer) seal(d *directory) (*file, error) {
	f, synced := w.file(), w.sync()
	dropFromPageCache(w.out)
	if err := errors.Join(synced, w.out.Close()); err != nil {
		return f, err
	}
	return f, d.saveIndex(f)
}
