package snapshot

import (
	"encoding/binary"
	"hash/crc32"
	"maps"
	"slices"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// This file has the stagings of interrupted transfers, which wait to be resumed.

const (
	progressName = "progress"
	// progressFormat numbers the encoding of a progress file: the format, the view and the source,
	// each behind its length (uvarint), a manifest of the files so far, and a CRC-32C of all that.
	progressFormat = 1
	// maxPartials bounds the interrupted stagings of a node.
	maxPartials = 4
)

// partial is the first files of a view, all of them synced.
type partial struct {
	view   string
	source shardmap.NodeID
	manifest
	since time.Time // when it was interrupted or recovered
}

// continues reports whether an offer is of the same view (SN6).
func (p *partial) continues(o Offer) bool {
	d := p.descriptor
	return p.view == o.View && p.source == o.Source && d.Replica == o.Replica &&
		d.Index == o.Index && d.Term == o.Term && d.Arc == o.Arc
}

func (p *partial) encode() []byte {
	b := []byte{progressFormat}
	for _, s := range []string{p.view, string(p.source)} {
		b = append(binary.AppendUvarint(b, uint64(len(s))), s...)
	}
	b = append(b, p.manifest.encode()...)
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

func decodePartial(b []byte) (*partial, error) {
	malformed := kverr.New(kverr.Internal, "malformed progress file")
	if len(b) < 5 || b[0] != progressFormat || crc32.Checksum(b[:len(b)-4], castagnoli) != binary.BigEndian.Uint32(b[len(b)-4:]) {
		return nil, malformed
	}
	rest := b[1 : len(b)-4]
	var names [2]string
	for i := range names {
		length, n := binary.Uvarint(rest)
		if n <= 0 || length == 0 || length > uint64(len(rest)-n) {
			return nil, malformed
		}
		names[i], rest = string(rest[n:n+int(length)]), rest[n+int(length):]
	}
	m, err := decodeManifest(rest)
	if err != nil {
		return nil, err
	}
	return &partial{view: names[0], source: shardmap.NodeID(names[1]), manifest: m}, nil
}

// recoverPartial returns what a directory has of an interrupted transfer, or nil. It checks only
// the sizes of the files, because Verify reads them before they are used.
func (s *Staging) recoverPartial(name string) *partial {
	b, err := readList(s.opts.FS, s.path(name, progressName))
	if err != nil {
		return nil
	}
	p, err := decodePartial(b)
	if err != nil || p.descriptor.Name != name || s.sizes(p.manifest) != nil {
		return nil
	}
	p.since = time.Now()
	return p
}

// Progress is how far the transfer to a replica has come.
type Progress struct {
	View   string // empty if the transfer cannot be resumed
	Source shardmap.NodeID
	Bytes  uint64
}

// Progress describes the running or interrupted transfer to a replica. It is zero if there is none.
func (s *Staging) Progress(group uint64, replica shardmap.ReplicaID) Progress {
	s.mu.Lock()
	defer s.mu.Unlock()
	if in := s.mu.incoming[group]; in != nil && in.offer.Replica == replica {
		return Progress{in.offer.View, in.offer.Source, in.received.Load()}
	}
	if p := s.mu.partial[group]; p != nil && p.descriptor.Replica == replica {
		return Progress{p.view, p.source, p.descriptor.Bytes}
	}
	return Progress{}
}

// Discard removes the interrupted staging of a view that cannot be installed, if there is one.
func (s *Staging) Discard(o Offer) {
	s.removePartials(func(_ int, p *partial) bool { return p.descriptor.Group == o.Group && p.continues(o) })
}

// Sweep removes the interrupted stagings that are older than Grace, too many, or not wanted (SN9).
// The function must not call the Staging.
func (s *Staging) Sweep(now time.Time, wanted func(Descriptor) bool) {
	s.removePartials(func(newer int, p *partial) bool {
		return newer >= maxPartials || now.Sub(p.since) >= Grace || !wanted(p.descriptor)
	})
}

// removePartials asks about the newest first, and passes the number of newer ones that stay.
func (s *Staging) removePartials(remove func(newer int, p *partial) bool) {
	var names []string
	s.mu.Lock()
	for i, p := range slices.SortedFunc(maps.Values(s.mu.partial), func(a, b *partial) int { return b.since.Compare(a.since) }) {
		if remove(i-len(names), p) {
			delete(s.mu.partial, p.descriptor.Group)
			names = append(names, p.descriptor.Name)
		}
	}
	s.mu.Unlock()
	for _, name := range names {
		s.opts.Logger.Info("removing the files of an interrupted snapshot transfer", "staging", name)
		if err := s.remove(name); err != nil { // Recover finds it again
			s.opts.Logger.Warn("could not clean up after a snapshot transfer", "staging", name, "err", err)
		}
	}
}
