package snapshot

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"log/slog"
	"math/bits"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/internal/durable"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/shardmap"
)

// StagingOptions configure a Staging. Zero means the default where one is named.
type StagingOptions struct {
	// FS is that of the state database: files must be on the same one to be
	// ingested without a copy. Required.
	FS vfs.FS
	// Dir is the staging directory, this package's alone, in a directory that lasts.
	// Required.
	Dir string
	// Nonce is random and new for every process start: it keeps the names of
	// stagings apart. Required.
	Nonce uint64
	// TableFormat is the newest version of the table format that the state
	// database can read: TableFormat of it. Required.
	TableFormat uint32
	// MaxIncoming is how many transfers are received at a time. Default 2.
	MaxIncoming int
	// Room reports whether the disk has room for so many more bytes. Nil: it has.
	Room func(bytes uint64) bool
	// Logger gets what was removed. Default: discarded.
	Logger *slog.Logger
	// Failpoints let a test crash the node between steps. Nil in production.
	Failpoints *failpoint.Set
}

// Staging is the directory where a node keeps what is sent to it until it is
// ingested. Safe for concurrent use.
type Staging struct {
	opts StagingOptions

	mu struct {
		sync.Mutex
		recovered bool
		names     uint64               // how many were given out
		incoming  map[uint64]*Incoming // by group: a node has one replica of each
		complete  map[string]*complete // by name
		partial   map[uint64]*partial  // by group
	}
}

// complete is a staging with its manifest.
type complete struct {
	Descriptor
	verified bool // every byte was read again
	taken    bool // somebody ingests it: only Done removes it
}

// Offer describes what somebody wants to send to a replica of this node.
type Offer struct {
	Group       uint64
	Replica     shardmap.ReplicaID
	Index, Term uint64
	Arc         shardmap.Arc
	Bytes       uint64 // about
	TableFormat uint32
	Source      shardmap.NodeID // the node that sends the files
	View        string          // its ID there; empty if the transfer cannot be resumed
}

// OpenStaging makes the directory, durably, if it is not there. Recover must be
// called before the first Begin.
func OpenStaging(o StagingOptions) (*Staging, error) {
	if o.MaxIncoming == 0 {
		o.MaxIncoming = 2
	}
	if o.Room == nil {
		o.Room = func(uint64) bool { return true }
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.FS == nil || o.Dir == "" || o.Nonce == 0 || o.TableFormat == 0 {
		return nil, kverr.New(kverr.Invalid, "snapshot: file system, directory, nonce and table format are required")
	}
	s := &Staging{opts: o}
	s.mu.incoming = make(map[uint64]*Incoming)
	s.mu.complete = make(map[string]*complete)
	if err := durable.MakeDir(o.FS, o.Dir, 0o700); err != nil {
		return nil, fmt.Errorf("snapshot: create %s: %w", o.Dir, err)
	}
	return s, nil
}

// Recover finds what an earlier life left. It keeps the complete stagings that referred says an
// ingest marker refers to, and those that can be resumed. It removes the others and says how many.
func (s *Staging) Recover(referred func(Descriptor) bool) (removed int, err error) {
	names, err := s.opts.FS.List(s.opts.Dir)
	if err != nil {
		return 0, fmt.Errorf("snapshot: list %s: %w", s.opts.Dir, err)
	}
	kept, partials := make(map[string]*complete), make(map[uint64]*partial)
	for _, name := range names {
		m, why := readManifest(s.opts.FS, s.opts.Dir, name)
		if why == nil {
			why = s.sizes(m)
		}
		if why == nil && referred(m.descriptor) {
			kept[name] = &complete{Descriptor: m.descriptor}
			continue
		}
		if p := s.recoverPartial(name); p != nil {
			// A crash can bring back one that was removed. The later view is the one in use.
			other := partials[p.descriptor.Group]
			if other == nil || other.descriptor.Index < p.descriptor.Index {
				partials[p.descriptor.Group], p = p, other
			}
			if p == nil {
				continue
			}
			name = p.descriptor.Name
		}
		if err := s.remove(name); err != nil {
			return removed, err
		}
		removed++
		s.opts.Logger.Info("removed the leftover files of a snapshot transfer", "staging", name, "incomplete", why)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.complete, s.mu.partial, s.mu.recovered = kept, partials, true
	return removed, nil
}

// sizes checks that all files are there; Take reads them.
func (s *Staging) sizes(m manifest) error {
	for i, f := range m.files {
		name := s.path(m.descriptor.Name, fileName(i))
		info, err := s.opts.FS.Stat(name)
		if err != nil {
			return err
		}
		if uint64(info.Size()) != f.bytes {
			return kverr.New(kverr.Internal, "%s has %d bytes instead of %d", name, info.Size(), f.bytes)
		}
	}
	return nil
}

func (s *Staging) path(name, file string) string {
	return s.opts.FS.PathJoin(s.opts.Dir, name, file)
}

// remove need not last: what comes back after a crash is removed by Recover.
func (s *Staging) remove(name string) error {
	if err := s.opts.FS.RemoveAll(s.opts.FS.PathJoin(s.opts.Dir, name)); err != nil {
		return fmt.Errorf("snapshot: remove staging %s: %w", name, err)
	}
	return nil
}

// Begin admits a transfer, and continues after the files that an interrupted one has left of the
// same view. Whatever else the group has staged, and is not taken, is removed first.
// Errors: Overloaded when one is being received or
// ingested for this replica already, or too many are for the node; NoSpace
// when there is no room on disk; Format when the tables are newer than this
// build.
func (s *Staging) Begin(o Offer) (*Incoming, error) {
	if o.TableFormat == 0 || o.TableFormat > s.opts.TableFormat {
		return nil, kverr.New(kverr.Format, "the snapshot has table format %d, but this version supports up to %d: upgrade this node",
			o.TableFormat, s.opts.TableFormat)
	}
	if !o.Arc.Valid() {
		return nil, kverr.New(kverr.Invalid, "the snapshot has the invalid slot range %s", o.Arc)
	}
	in, stale, err := s.reserve(o)
	if err != nil {
		return nil, err
	}
	for _, name := range stale {
		if err := s.remove(name); err != nil {
			in.Abort()
			return nil, errStaging(err)
		}
	}
	if err := s.room(); err != nil {
		in.err = err // what it has must make room too
		in.Abort()
		return nil, err
	}
	if err := in.start(); err != nil {
		in.Abort()
		return nil, errStaging(err)
	}
	s.opts.Failpoints.Hit(failpoint.SnapshotStaging)
	return in, nil
}

// reserve takes one of the places.
func (s *Staging) reserve(o Offer) (in *Incoming, stale []string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	busy := func(format string, args ...any) (*Incoming, []string, error) {
		e := kverr.New(kverr.Overloaded, format, args...)
		e.Shard, e.RetryAfter = o.Group, time.Second
		return nil, nil, e
	}
	if !s.mu.recovered {
		return nil, nil, kverr.New(kverr.Internal, "snapshot: Begin before Recover")
	}
	if s.mu.incoming[o.Group] != nil {
		return busy("a snapshot of shard %d is already being received", o.Group)
	}
	earlier := s.mu.partial[o.Group]
	resumes := earlier != nil && earlier.continues(o)
	if len(s.mu.incoming) >= s.opts.MaxIncoming && !resumes { // its files could expire while it waits
		return busy("%d snapshots are already being received", len(s.mu.incoming))
	}
	for name, c := range s.mu.complete {
		if c.Group != o.Group {
			continue
		}
		if c.taken {
			return busy("a snapshot of shard %d is being ingested", o.Group)
		}
		stale = append(stale, name)
	}
	for _, name := range stale {
		delete(s.mu.complete, name)
	}
	s.mu.names++
	in = newIncoming(s, o, fmt.Sprintf("g%d-r%d-i%d-%x-%d", o.Group, o.Replica, o.Index, s.opts.Nonce, s.mu.names))
	if resumes {
		in.resume(earlier.manifest)
	} else if earlier != nil {
		stale = append(stale, earlier.descriptor.Name)
	}
	delete(s.mu.partial, o.Group)
	s.mu.incoming[o.Group] = in
	return in, stale, nil
}

// room is an error unless what was announced and has not come yet fits the disk
// (SN5).
func (s *Staging) room() error {
	var need uint64
	s.mu.Lock()
	for _, in := range s.mu.incoming {
		sum, carry := bits.Add64(need, in.expected(), 0)
		if need = sum; carry != 0 {
			need = ^uint64(0)
			break
		}
	}
	s.mu.Unlock()
	if !s.opts.Room(need) {
		return kverr.New(kverr.NoSpace, "not enough space for %d more bytes of snapshots in %s: free space on this node's disk", need, s.opts.Dir)
	}
	return nil
}

// errStaging says that this node could not keep a snapshot. The node lives on.
func errStaging(err error) error {
	kind := kverr.Unavailable
	if vfs.IsNoSpaceError(err) {
		kind = kverr.NoSpace
	}
	return kverr.New(kind, "store a snapshot: %w", err)
}

// StagingStats are figures of a Staging.
type StagingStats struct {
	Incoming    int    // being received
	Complete    int    // waiting to be ingested or removed
	Interrupted int    // waiting to be resumed
	Bytes       uint64 // received of all
}

// Stats are the figures now.
func (s *Staging) Stats() StagingStats {
	s.mu.Lock()
	defer s.mu.Unlock()
	st := StagingStats{Incoming: len(s.mu.incoming), Complete: len(s.mu.complete), Interrupted: len(s.mu.partial)}
	for _, p := range s.mu.partial {
		st.Bytes += p.descriptor.Bytes
	}
	for _, in := range s.mu.incoming {
		st.Bytes += in.received.Load()
	}
	for _, c := range s.mu.complete {
		st.Bytes += c.Bytes
	}
	return st
}

// Verify reads every byte of a complete staging again (SN3). An error means that not a
// byte of it may be used, and that the transfer must be repeated. It ends soon after ctx
// does.
func (s *Staging) Verify(ctx context.Context, d Descriptor) error {
	if err := s.verify(ctx, d); err != nil {
		return kverr.New(kverr.Unavailable, "staging %s: %w", d.Name, err)
	}
	s.mu.Lock()
	if c := s.mu.complete[d.Name]; c != nil {
		c.verified = true
	}
	s.mu.Unlock()
	s.opts.Failpoints.Hit(failpoint.IngestTaken)
	return nil
}

func (s *Staging) verify(ctx context.Context, d Descriptor) error {
	m, err := readManifest(s.opts.FS, s.opts.Dir, d.Name)
	if err != nil {
		return err
	}
	if m.descriptor != d {
		return kverr.New(kverr.Internal, "the manifest describes a different snapshot")
	}
	buf := make([]byte, 64<<10)
	for i, f := range m.files {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		name := s.path(d.Name, fileName(i))
		got, err := sumFile(s.opts.FS, name, buf)
		if err != nil {
			return err
		}
		if got != f {
			return kverr.New(kverr.Internal, "%s is damaged: %d bytes with checksum %016x instead of %d with %016x",
				name, got.bytes, got.sum, f.bytes, f.sum)
		}
	}
	return nil
}

// Take answers the names of a complete staging's files, in the order of their
// keys, to be ingested; they are absolute if Dir is. It verifies what nobody has
// verified yet. From then on only Done removes the staging.
func (s *Staging) Take(d Descriptor) ([]string, error) {
	s.mu.Lock()
	c := s.mu.complete[d.Name]
	if c == nil || c.Descriptor != d || c.taken {
		s.mu.Unlock()
		return nil, kverr.New(kverr.Unavailable, "staged snapshot %s does not exist or is being ingested", d.Name)
	}
	c.taken = true
	verified := c.verified
	s.mu.Unlock()
	if !verified {
		if err := s.Verify(context.Background(), d); err != nil {
			s.mu.Lock()
			c.taken = false
			s.mu.Unlock()
			return nil, err
		}
	}
	paths := make([]string, d.Files)
	for i := range paths {
		paths[i] = s.path(d.Name, fileName(i))
	}
	return paths, nil
}

func sumFile(fs vfs.FS, name string, buf []byte) (got file, err error) {
	f, err := fs.Open(name, vfs.SequentialReadsOption)
	if err != nil {
		return file{}, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	h := xxhash.New()
	n, err := io.CopyBuffer(h, onlyReader{f}, buf)
	return file{uint64(n), h.Sum64()}, err
}

// onlyReader hides other methods, so that the given buffer is used.
type onlyReader struct{ io.Reader }

// Return undoes Take, if nothing was done with the files.
func (s *Staging) Return(d Descriptor) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c := s.mu.complete[d.Name]; c != nil {
		c.taken = false
	}
}

// Done removes a staging that was ingested or will not be. It is no error when
// it is gone already.
func (s *Staging) Done(d Descriptor) error {
	s.mu.Lock()
	delete(s.mu.complete, d.Name)
	s.mu.Unlock()
	if !validName(d.Name) {
		return kverr.New(kverr.Invalid, "%q is not the name of a staged snapshot", d.Name)
	}
	return s.remove(d.Name)
}

// Find answers the complete staging of a group's state at an index, for an ingest
// that a crash interrupted. Take says whether it is whole.
func (s *Staging) Find(group, index uint64) (Descriptor, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.mu.complete {
		if c.Group == group && c.Index == index {
			return c.Descriptor, true
		}
	}
	return Descriptor{}, false
}

// manifestFormat numbers the encoding of a manifest: format u8, the descriptor
// behind its length (uvarint), per file its bytes (uvarint) and XXH64 (8 bytes),
// CRC-32C of all of it.
const manifestFormat = 1

const (
	manifestName     = "manifest"
	maxManifestBytes = 64 << 20 // of some petabytes; what claims more is not one
)

// file is what the manifest says of one.
type file struct{ bytes, sum uint64 }

// manifest is what makes a staging complete.
type manifest struct {
	descriptor Descriptor
	files      []file
}

func fileName(i int) string { return fmt.Sprintf("%06d.sst", i+1) }

func (m manifest) encode() []byte {
	d := m.descriptor.Encode()
	b := append(make([]byte, 0, 32+len(d)+18*len(m.files)), manifestFormat)
	b = binary.AppendUvarint(b, uint64(len(d)))
	b = append(b, d...)
	for _, f := range m.files {
		b = binary.AppendUvarint(b, f.bytes)
		b = binary.BigEndian.AppendUint64(b, f.sum)
	}
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

// decodeManifest accepts what encode makes and nothing else: also the sums of the
// files must add up to what the descriptor says.
func decodeManifest(b []byte) (manifest, error) {
	if len(b) > 0 && b[0] != manifestFormat {
		return manifest{}, kverr.New(kverr.Format, "the staging manifest has format %d, but this version supports %d", b[0], manifestFormat)
	}
	if len(b) < 6 || crc32.Checksum(b[:len(b)-4], castagnoli) != binary.BigEndian.Uint32(b[len(b)-4:]) {
		return manifest{}, errManifest()
	}
	rest := b[1 : len(b)-4]
	length, n := binary.Uvarint(rest)
	if n <= 0 || length > uint64(len(rest)-n) {
		return manifest{}, errManifest()
	}
	d, err := DecodeDescriptor(rest[n : n+int(length)])
	if err != nil {
		return manifest{}, err
	}
	rest = rest[n+int(length):]
	m := manifest{descriptor: d}
	t := newTotals()
	for len(rest) > 0 {
		size, n := binary.Uvarint(rest)
		if n <= 0 || len(rest) < n+8 {
			return manifest{}, errManifest()
		}
		sum := binary.BigEndian.Uint64(rest[n:])
		rest = rest[n+8:]
		m.files = append(m.files, file{size, sum})
		t.add(size, sum)
	}
	if t.files != d.Files || t.bytes != d.Bytes || t.sums.Sum64() != d.Sum {
		return manifest{}, errManifest()
	}
	return m, nil
}

func errManifest() error { return kverr.New(kverr.Internal, "malformed staging manifest") }

// readList reads a manifest or a progress file.
func readList(fs vfs.FS, path string) (b []byte, err error) {
	f, err := fs.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	b, err = io.ReadAll(io.LimitReader(f, maxManifestBytes+1))
	if err == nil && len(b) > maxManifestBytes {
		err = errManifest()
	}
	return b, err
}

// readManifest reads that of a directory and checks that it is its own.
func readManifest(fs vfs.FS, dir, name string) (m manifest, err error) {
	b, err := readList(fs, fs.PathJoin(dir, name, manifestName))
	if err != nil {
		return manifest{}, err
	}
	if m, err = decodeManifest(b); err == nil && m.descriptor.Name != name {
		err = kverr.New(kverr.Internal, "staging %s holds the manifest of %s", name, m.descriptor.Name)
	}
	return m, err
}
