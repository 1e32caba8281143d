package client

import (
	"context"
	"encoding/base64"
	"encoding/binary"
	"hash/crc32"
	"strings"

	"github.com/ringfort/ringfort/shardmap"
)

// The token of a Snapshot is the text of its Token, a period, and base64 of
//
//	+--------+--------+-----------------------------------------+---------------------------+
//	| format | unused | selections: from and to, each with its  | CRC-32C of the Token's    |
//	| u8 = 1 | u8 = 0 | length, first slot, end slot; all uvars | text and these bytes, BE  |
//	+--------+--------+-----------------------------------------+---------------------------+
const snapshotTokenFormat = 1

// Token returns a text with which any client of the cluster can read the snapshot; see
// [Client.ResumeSnapshot]. It contains the selections, and consists of letters, digits, '-', '_' and '.'.
// It grants no permissions, but whoever has it can close the snapshot.
func (s *Snapshot) Token() string {
	b := []byte{snapshotTokenFormat, 0}
	b = appendSelections(b, s.selections)
	position := s.at.String()
	b = binary.BigEndian.AppendUint32(b, snapshotSum(position, b))
	return position + "." + base64.RawURLEncoding.EncodeToString(b)
}

// ResumeSnapshot returns the snapshot that a [Snapshot.Token] names, or [ErrBadToken]. It does not find
// out whether the nodes still have it. The result holds no resources of its own, so close it only when
// nobody needs the snapshot any longer.
func (c *Client) ResumeSnapshot(ctx context.Context, token string) (_ *Snapshot, err error) {
	ctx, t := c.trace(ctx, verbSnapshot, 0)
	defer t.end(nil, &err)
	s, ok := parseSnapshot(token)
	if !ok {
		return nil, badToken(verbSnapshot.String(), "%s is not the complete token of a snapshot", quoteKey(token))
	}
	ctx, cancel := c.withTimeout(ctx)
	defer cancel()
	if err := c.awaitMap(ctx, verbSnapshot); err != nil {
		return nil, err
	}
	if cluster := c.topology.cluster(); !s.at.IsZero() && s.at.cluster != cluster {
		return nil, badToken(verbSnapshot.String(), "the snapshot belongs to cluster %q, but the client is connected to %q", s.at.cluster, cluster)
	}
	s.client = c
	return s, nil
}

func parseSnapshot(token string) (_ *Snapshot, ok bool) {
	position, rest, _ := strings.Cut(token, ".")
	at, err := ParseToken(position)
	if err != nil {
		return nil, false
	}
	b, err := base64.RawURLEncoding.Strict().DecodeString(rest)
	if err != nil || len(b) < 2+tokenSum {
		return nil, false
	}
	body, sum := b[:len(b)-tokenSum], binary.BigEndian.Uint32(b[len(b)-tokenSum:])
	if sum != snapshotSum(position, body) || body[0] != snapshotTokenFormat {
		return nil, false
	}
	s := &Snapshot{at: at}
	for r := (tokenReader{rest: body[2:]}); len(r.rest) > 0; {
		keys := Range(r.key(), r.key())
		from, to := r.number(), r.number()
		keys = keys.InSlots(shardmap.Arc{From: shardmap.Slot(min(from, shardmap.Slots)), To: shardmap.Slot(min(to, shardmap.Slots))})
		if r.problem != "" || keys.check() != "" || keys.nothing || !at.consistent || keys.checkPosition(verbSnapshot, at) != nil {
			return nil, false
		}
		s.selections = append(s.selections, keys)
	}
	s.checked = rangeSet(s.selections)
	return s, true
}

func appendSelections(b []byte, selections []Keys) []byte {
	for _, keys := range selections {
		for _, bound := range []string{keys.from, keys.to} {
			b = binary.AppendUvarint(b, uint64(len(bound)))
			b = append(b, bound...)
		}
		b = binary.AppendUvarint(b, uint64(keys.arc().From))
		b = binary.AppendUvarint(b, uint64(keys.arc().To))
	}
	return b
}

func (r *tokenReader) key() string {
	length := r.number()
	if length > uint64(len(r.rest)) {
		r.fail("it is truncated")
		return ""
	}
	key := string(r.rest[:length])
	r.rest = r.rest[length:]
	return key
}

func snapshotSum(position string, body []byte) uint32 {
	return crc32.Update(crc32.Checksum([]byte(position), castagnoli), castagnoli, body)
}
