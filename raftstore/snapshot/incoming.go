package snapshot

import (
	"context"
	"errors"
	"hash/crc32"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/internal/durable"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testing/failpoint"
)

const (
	// bytesPerSync lets the disk write while bytes still come: one sync of a whole
	// file would hold up the log's syncs.
	bytesPerSync = 1 << 20
	// roomEvery is after how many received bytes the disk is looked at again: an
	// estimate may be low, and others write too.
	roomEvery = 32 << 20
)

// diskWrites is how Pebble's statistics call what is written here.
const diskWrites vfs.DiskWriteCategory = "snapshot-staging"

// Incoming is one transfer being received. It implements Sink. It belongs to one
// goroutine. Abort must be called if Raft does not take what it received.
type Incoming struct {
	staging *Staging
	offer   Offer
	name    string

	err   error    // the first one; nothing is taken any more
	file  vfs.File // nil between files
	bytes uint64   // of it
	sum   *xxhash.Digest
	files []file
	all   *totals

	received atomic.Uint64
	looked   uint64 // received when the disk was last looked at
	done     *Descriptor
	aborted  bool
}

var _ Sink = (*Incoming)(nil)

func newIncoming(s *Staging, o Offer, name string) *Incoming {
	return &Incoming{staging: s, offer: o, name: name, sum: xxhash.New(), all: newTotals()}
}

// resume continues in the directory of an interrupted transfer.
func (in *Incoming) resume(m manifest) {
	in.name, in.files = m.descriptor.Name, m.files
	for _, f := range m.files {
		in.all.add(f.bytes, f.sum)
	}
	in.received.Store(in.all.bytes)
	in.looked = in.all.bytes
}

// Kept returns the number and the size of the complete files.
func (in *Incoming) Kept() (files, bytes uint64) { return in.all.files, in.all.bytes }

// progress describes the complete files.
func (in *Incoming) progress() *partial {
	o := in.offer
	return &partial{view: o.View, source: o.Source, since: time.Now(), manifest: manifest{Descriptor{
		Group: o.Group, Replica: o.Replica, Index: o.Index, Term: o.Term, Arc: o.Arc,
		Name: in.name, Files: in.all.files, Bytes: in.all.bytes, Sum: in.all.sums.Sum64(),
	}, in.files}}
}

// saveProgress makes the complete files survive a restart. Their names are synced first, so that
// the progress file never lists one that a power cut can take.
func (in *Incoming) saveProgress() error {
	if in.offer.View == "" {
		return nil
	}
	fs, dir := in.staging.opts.FS, in.staging.opts.FS.PathJoin(in.staging.opts.Dir, in.name)
	if err := durable.SyncDir(fs, dir); err != nil {
		return err
	}
	return durable.ReplaceFile(fs, dir, progressName, in.progress().encode(), func() {})
}

// Offer is what was admitted.
func (in *Incoming) Offer() Offer { return in.offer }

// expected is what may still come.
func (in *Incoming) expected() uint64 {
	if got := in.received.Load(); got < in.offer.Bytes {
		return in.offer.Bytes - got
	}
	return 0
}

func (in *Incoming) start() error {
	fs := in.staging.opts.FS
	if err := fs.MkdirAll(fs.PathJoin(in.staging.opts.Dir, in.name), 0o700); err != nil {
		return err
	}
	return durable.SyncDir(fs, in.staging.opts.Dir)
}

// Chunk implements Sink.
func (in *Incoming) Chunk(data []byte, crc uint32) error {
	return in.step(func() error {
		if len(data) == 0 || len(data) > maxPiece {
			return in.damaged("invalid chunk size of %d bytes", len(data))
		}
		if got := crc32.Checksum(data, castagnoli); got != crc {
			return in.damaged("a chunk has checksum %08x instead of %08x", got, crc)
		}
		if in.file == nil {
			if err := in.create(); err != nil {
				return errStaging(err)
			}
		}
		_, _ = in.sum.Write(data) // never fails
		if _, err := in.file.Write(data); err != nil {
			return errStaging(err)
		}
		in.bytes += uint64(len(data))
		if got := in.received.Add(uint64(len(data))); got-in.looked >= roomEvery {
			in.looked = got
			return in.staging.room()
		}
		return nil
	})
}

func (in *Incoming) create() error {
	f, err := in.staging.opts.FS.Create(in.staging.path(in.name, fileName(len(in.files))), diskWrites)
	if err != nil {
		return err
	}
	in.file = vfs.NewSyncingFile(f, vfs.SyncingFileOptions{BytesPerSync: bytesPerSync, NoSyncOnClose: true})
	in.bytes = 0
	in.sum.Reset()
	return nil
}

// EndFile implements Sink: the file is synced and closed.
func (in *Incoming) EndFile(bytes, sum uint64) error {
	return in.step(func() error {
		if in.file == nil {
			return in.damaged("end of file without a start of file")
		}
		if got := in.sum.Sum64(); in.bytes != bytes || got != sum {
			return in.damaged("a file has %d bytes with checksum %016x instead of %d with %016x", in.bytes, got, bytes, sum)
		}
		if err := in.closeFile(); err != nil {
			return errStaging(err)
		}
		in.files = append(in.files, file{bytes, sum})
		in.all.add(bytes, sum)
		if err := in.saveProgress(); err != nil {
			return errStaging(err)
		}
		in.staging.opts.Failpoints.Hit(failpoint.SnapshotFileKept)
		return nil
	})
}

// closeFile syncs the current file, if there is one, and closes it.
func (in *Incoming) closeFile() error {
	f := in.file
	in.file = nil
	return errors.Join(f.Sync(), f.Close())
}

// End implements Sink: names and manifest are synced, the staging is complete.
func (in *Incoming) End(files, bytes, sum uint64) error {
	return in.step(func() error {
		if got := in.all.sums.Sum64(); in.file != nil || files == 0 ||
			in.all.files != files || in.all.bytes != bytes || got != sum {
			return in.damaged("%d files of %d bytes with checksum %016x instead of %d of %d with %016x",
				in.all.files, in.all.bytes, got, files, bytes, sum)
		}
		m := in.progress().manifest
		d := m.descriptor
		if err := in.seal(m); err != nil {
			return errStaging(err)
		}
		in.done = &d
		s := in.staging
		s.mu.Lock()
		delete(s.mu.incoming, in.offer.Group)
		s.mu.complete[d.Name] = &complete{Descriptor: d}
		s.mu.Unlock()
		s.opts.Failpoints.Hit(failpoint.SnapshotStaged)
		return nil
	})
}

// seal writes the manifest, after all bytes that it describes (SN3). After a crash some
// of the files' names may be missing: Recover looks for all of them.
func (in *Incoming) seal(m manifest) error {
	fs, dir := in.staging.opts.FS, in.staging.opts.FS.PathJoin(in.staging.opts.Dir, in.name)
	f, err := fs.Create(in.staging.path(in.name, manifestName), diskWrites)
	if err != nil {
		return err
	}
	_, err = f.Write(m.encode())
	if err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return err
	}
	return durable.SyncDir(fs, dir)
}

// step does one step unless an earlier one failed.
func (in *Incoming) step(do func() error) error {
	switch {
	case in.err != nil:
		return in.err
	case in.done != nil:
		return in.damaged("unexpected data after the end")
	case in.aborted:
		return kverr.New(kverr.Closed, "the transfer was aborted")
	}
	in.err = do()
	return in.err
}

func (in *Incoming) damaged(format string, args ...any) error {
	e := kverr.New(kverr.Invalid, "snapshot of shard %d: corrupted in transit: "+format, append([]any{in.offer.Group}, args...)...)
	e.Shard = in.offer.Group
	return e
}

// Descriptor is what Raft gets, encoded. It is nil before End has succeeded.
func (in *Incoming) Descriptor() []byte {
	if in.done == nil {
		return nil
	}
	return in.done.Encode()
}

// Verify is Staging.Verify of what was received, after End.
func (in *Incoming) Verify(ctx context.Context) error {
	if in.done == nil {
		return kverr.New(kverr.Internal, "snapshot of shard %d: verification started before the transfer finished", in.offer.Group)
	}
	err := in.staging.Verify(ctx, *in.done)
	if err != nil && ctx.Err() == nil {
		in.err = err // the files must not be resumed
	}
	return err
}

// Abort ends the transfer and gives its place to others. The complete files are kept if it can be
// resumed and nothing was wrong with them or the disk; otherwise all are removed. It may be called
// at any time and more than once.
func (in *Incoming) Abort() {
	if in.aborted {
		return
	}
	in.aborted = true
	s := in.staging
	var err error
	if in.file != nil {
		err = in.file.Close()
		in.file = nil
	}
	keep := in.resumable()
	if !keep {
		err = errors.Join(err, s.remove(in.name))
	}
	if err != nil { // Recover tries again
		s.opts.Logger.Warn("could not clean up after a snapshot transfer", "staging", in.name, "err", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.mu.complete, in.name)
	if s.mu.incoming[in.offer.Group] == in {
		delete(s.mu.incoming, in.offer.Group)
	}
	if keep {
		s.mu.partial[in.offer.Group] = in.progress()
	}
}

func (in *Incoming) resumable() bool {
	s := in.staging
	s.mu.Lock()
	defer s.mu.Unlock()
	removed := in.done != nil && s.mu.complete[in.name] == nil
	return in.offer.View != "" && in.err == nil && len(in.files) > 0 && !removed
}
