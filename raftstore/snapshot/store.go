package snapshot

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"log/slog"
	"strings"
	"sync"

	"github.com/hashicorp/raft"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// StoreOptions configure a Store.
type StoreOptions struct {
	// Group is whose store it is.
	Group uint64
	// Durable reads the group's applied state from durable data only; false means there
	// is none. Required.
	Durable func() (state.AppliedState, bool, error)
	// Open opens or finds a view of the group's live state, to be sent. Nil: nothing is sent.
	Open func(context.Context, *peerv1.ViewRequest) (View, error)
	// Pin keeps the log from index on, for a follower, until release is called: with sent if the
	// follower has installed the snapshot. Release must not block. Required with Open.
	Pin func(index uint64, follower raft.ServerID) (release func(sent bool))
	// HasEntry reports whether the log has an entry, if only as its boundary. Required with Open.
	HasEntry func(index, term uint64) bool
	// OpenFailed is called when a snapshot could not be opened to be sent. Raft only
	// logs it, and its leader goes on leading with a follower that gets nothing.
	// It must not block.
	OpenFailed func(error)
	// Logger gets these errors too. Default: discarded.
	Logger *slog.Logger
}

// Store implements raft.SnapshotStore for one group. Safe for concurrent use.
type Store struct {
	opts StoreOptions

	mu struct {
		sync.Mutex
		sinks     uint64
		received  *received                // the latest, until the next
		lingering map[raft.ServerID]func() // ends the pins of interrupted transfers
	}
}

// received is a descriptor that raft has taken from a leader.
type received struct {
	meta       raft.SnapshotMeta
	descriptor []byte
}

var _ raft.SnapshotStore = (*Store)(nil)

// NewStore returns the store of a group.
func NewStore(o StoreOptions) *Store {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	s := &Store{opts: o}
	s.mu.lingering = make(map[raft.ServerID]func())
	return s
}

// List answers the one snapshot that the durable state amounts to (SN1).
func (s *Store) List() ([]*raft.SnapshotMeta, error) {
	applied, found, err := s.opts.Durable()
	if err != nil {
		return nil, fmt.Errorf("snapshot: read durable applied state: %w", err)
	}
	if !found {
		return nil, nil
	}
	conf, err := decodeConfiguration(applied.Configuration)
	if err != nil {
		return nil, fmt.Errorf("snapshot: read durable applied state: %w", err)
	}
	return []*raft.SnapshotMeta{{
		Version: raft.SnapshotVersionMax, ID: listID(applied.Term, applied.Index),
		Index: applied.Index, Term: applied.Term,
		Configuration: conf, ConfigurationIndex: applied.ConfigurationIndex,
	}}, nil
}

func listID(term, index uint64) string { return fmt.Sprintf("%d-%d", term, index) }

// receivedPrefix tells ids of sinks from those of List.
const receivedPrefix = "received-"

// Create takes a descriptor that a leader sent; at most one is kept, the latest.
func (s *Store) Create(version raft.SnapshotVersion, index, term uint64, conf raft.Configuration, confIndex uint64,
	_ raft.Transport) (raft.SnapshotSink, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.sinks++
	return &sink{store: s, meta: raft.SnapshotMeta{
		Version: version, ID: fmt.Sprintf("%s%d-%d", receivedPrefix, index, s.mu.sinks),
		Index: index, Term: term, Configuration: conf, ConfigurationIndex: confIndex,
	}}, nil
}

// sink is a received descriptor on its way into the store. Only raft's main loop
// uses it.
type sink struct {
	store *Store
	meta  raft.SnapshotMeta
	data  []byte
	ended bool
}

// ID implements raft.SnapshotSink.
func (k *sink) ID() string { return k.meta.ID }

// Write implements raft.SnapshotSink.
func (k *sink) Write(p []byte) (int, error) {
	if k.ended || len(k.data)+len(p) > maxDescriptorBytes {
		return 0, kverr.New(kverr.Invalid, "shard %d: unexpected data after the snapshot descriptor", k.store.opts.Group)
	}
	k.data = append(k.data, p...)
	return len(p), nil
}

// Close implements raft.SnapshotSink: the descriptor must be of what raft was told.
func (k *sink) Close() error {
	if k.ended {
		return nil
	}
	k.ended = true
	d, err := DecodeDescriptor(k.data)
	if err != nil {
		return err
	}
	if d.Group != k.store.opts.Group || d.Index != k.meta.Index || d.Term != k.meta.Term {
		return kverr.New(kverr.Invalid, "shard %d: raft expects a snapshot at (%d, %d), but the descriptor is for shard %d (%d, %d)",
			k.store.opts.Group, k.meta.Index, k.meta.Term, d.Group, d.Index, d.Term)
	}
	k.meta.Size = int64(len(k.data))
	k.store.mu.Lock()
	defer k.store.mu.Unlock()
	k.store.mu.received = &received{k.meta, k.data}
	return nil
}

// Cancel implements raft.SnapshotSink.
func (k *sink) Cancel() error {
	k.ended = true
	return nil
}

// Open answers an *Outgoing for an id from List, and the received descriptor for the id
// of a sink.
func (s *Store) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	if strings.HasPrefix(id, receivedPrefix) {
		return s.openReceived(id)
	}
	meta, err := s.listed(id)
	if err != nil {
		return nil, nil, s.failed(id, err)
	}
	return meta, &Outgoing{store: s, meta: meta, durable: meta.Index}, nil
}

// failed tells of a snapshot that cannot be sent, and returns why.
func (s *Store) failed(id string, err error) error {
	s.opts.Logger.Error("cannot open a snapshot: followers that need one cannot catch up", "shard", s.opts.Group, "id", id, "err", err)
	if s.opts.OpenFailed != nil {
		s.opts.OpenFailed(err)
	}
	return err
}

func (s *Store) openReceived(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.mu.received
	if r == nil || r.meta.ID != id {
		return nil, nil, kverr.New(kverr.Internal, "shard %d: no snapshot %s was received", s.opts.Group, id)
	}
	meta := r.meta
	return &meta, io.NopCloser(bytes.NewReader(r.descriptor)), nil
}

// listed is what List said, or says now, of the snapshot with an id.
func (s *Store) listed(id string) (*raft.SnapshotMeta, error) {
	if s.opts.Open == nil {
		return nil, kverr.New(kverr.Unavailable, "shard %d: this node does not send snapshots", s.opts.Group)
	}
	var index, term uint64
	if n, err := fmt.Sscanf(id, "%d-%d", &term, &index); n != 2 || err != nil || listID(term, index) != id {
		return nil, kverr.New(kverr.Invalid, "shard %d: %q is not a snapshot id", s.opts.Group, id)
	}
	metas, err := s.List()
	if err != nil {
		return nil, err
	}
	if len(metas) == 0 || metas[0].Index < index {
		return nil, kverr.New(kverr.Internal, "shard %d: snapshot %s was listed but is not durable", s.opts.Group, id)
	}
	metas[0].ID = id
	return metas[0], nil
}

// descriptorFormat numbers the encoding of a Descriptor.
const descriptorFormat = 1

// maxNameBytes is above the length of every name that newName makes.
const maxNameBytes = 128

// maxDescriptorBytes is above the length of every encoded descriptor.
const maxDescriptorBytes = 512

// Descriptor names a complete staging. It is what Raft gets instead of the data.
type Descriptor struct {
	Group   uint64
	Replica shardmap.ReplicaID // the receiving one
	Index   uint64             // of the last entry that the state reflects
	Term    uint64             // of that entry
	Arc     shardmap.Arc       // the shard's, in that state
	Name    string             // of the staging's directory
	Files   uint64
	Bytes   uint64 // of all files
	Sum     uint64 // of the sums of all files, as in Sink.End
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Encode is the descriptor as bytes, for raft's InstallSnapshot.
func (d Descriptor) Encode() []byte {
	b := append(make([]byte, 0, 128), descriptorFormat)
	for _, v := range [...]uint64{d.Group, uint64(d.Replica), d.Index, d.Term, uint64(d.Arc.From), uint64(d.Arc.To),
		d.Files, d.Bytes, d.Sum} {
		b = binary.AppendUvarint(b, v)
	}
	b = append(b, byte(len(d.Name)))
	b = append(b, d.Name...)
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

// DecodeDescriptor is the inverse of Encode. It accepts nothing else.
func DecodeDescriptor(b []byte) (Descriptor, error) {
	if len(b) > 0 && b[0] != descriptorFormat {
		return Descriptor{}, kverr.New(kverr.Format, "the snapshot descriptor has format %d, but this version supports %d", b[0], descriptorFormat)
	}
	if len(b) < 5 || len(b) > maxDescriptorBytes ||
		crc32.Checksum(b[:len(b)-4], castagnoli) != binary.BigEndian.Uint32(b[len(b)-4:]) {
		return Descriptor{}, errDescriptor()
	}
	rest := b[1 : len(b)-4]
	var v [9]uint64
	for i := range v {
		n := 0
		if v[i], n = binary.Uvarint(rest); n <= 0 || n > 1 && rest[n-1] == 0 {
			return Descriptor{}, errDescriptor()
		}
		rest = rest[n:]
	}
	arc := shardmap.Arc{From: shardmap.Slot(v[4]), To: shardmap.Slot(v[5])}
	if v[4] > uint64(shardmap.SlotEnd) || v[5] > uint64(shardmap.SlotEnd) || !arc.Valid() ||
		len(rest) == 0 || len(rest) != 1+int(rest[0]) || !validName(string(rest[1:])) {
		return Descriptor{}, errDescriptor()
	}
	return Descriptor{
		Group: v[0], Replica: shardmap.ReplicaID(v[1]), Index: v[2], Term: v[3], Arc: arc,
		Name: string(rest[1:]), Files: v[6], Bytes: v[7], Sum: v[8],
	}, nil
}

// ReadDescriptor reads a descriptor from what raft gives to Restore.
func ReadDescriptor(r io.Reader) (Descriptor, error) {
	b, err := io.ReadAll(io.LimitReader(r, maxDescriptorBytes+1))
	if err != nil {
		return Descriptor{}, kverr.New(kverr.Internal, "read a snapshot descriptor: %w", err)
	}
	return DecodeDescriptor(b)
}

func errDescriptor() error {
	return kverr.New(kverr.Internal, "malformed snapshot descriptor")
}

// validName reports whether a name could be a staging's: nothing in it leads out
// of the staging directory.
func validName(name string) bool {
	for _, c := range []byte(name) {
		if !(c >= '0' && c <= '9' || c >= 'a' && c <= 'z' || c == '-') {
			return false
		}
	}
	return name != "" && len(name) <= maxNameBytes
}
