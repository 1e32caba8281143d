package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ringfort/ringfort/cluster/backup/locations"
)

// Pin names a Past exactly, so that other processes can restore the same one while the recording goes on (BK8).
type Pin struct {
	Backup      string    `json:"backup"`
	AtUs        int64     `json:"at_us,omitempty"` // JSON has no form for the year of Latest
	Until       time.Time `json:"until,omitzero"`
	PartialTxns bool      `json:"partial_txns,omitempty"`
	Fate        Fate      `json:"fate,omitzero"`
	// Last is the ID of the last segment, and Floor the number of those that make up the floor.
	Last  string `json:"last,omitempty"`
	Floor int    `json:"floor,omitempty"`
	// Sum is the checksum of the IDs of all segments, each of which contains that of the segment.
	Sum string `json:"sum,omitempty"`
	// Quotas are copied, because their segment may have no changes, and then be replaced by a later one.
	Quotas *string `json:"quotas,omitempty"`
}

// ErrPinned means that a location does not have the changes that a Pin names.
var ErrPinned = errors.New("the location has other recorded changes than the restore began with")

// Pin names p. To restore the same as the other processes, its caller must use the result of Open too.
func (p *Past) Pin(ctx context.Context, from locations.Storage) (Pin, error) {
	pin := Pin{Backup: p.ID, Until: p.Until, PartialTxns: p.PartialTxns, Fate: p.Fate, Quotas: p.quotas}
	pin.Fate.Unknown = nil
	if !p.At.IsZero() {
		pin.AtUs = p.At.UnixMicro()
	}
	if len(p.Steps) == 0 {
		return pin, nil
	}
	// p may skip segments that have nothing before its time. Including them saves listing the others.
	pin.Last = p.Steps[len(p.Steps)-1].ID
	steps, err := pin.steps(ctx, from, p.Manifest)
	if err != nil {
		return Pin{}, err
	}
	for reached := Position(nil); !p.Floor.Within(reached) && pin.Floor < len(steps); pin.Floor++ {
		reached = reached.With(PositionOf(steps[pin.Floor].To))
	}
	pin.Sum = sumOfIDs(steps)
	return pin, nil
}

// At returns the At of the Past.
func (pin Pin) At() time.Time {
	if pin.AtUs == 0 {
		return time.Time{}
	}
	return time.UnixMicro(pin.AtUs)
}

// Open returns the pinned Past of m, which must be the pin's backup.
func (pin Pin) Open(ctx context.Context, from locations.Storage, m *Manifest) (*Past, error) {
	p := &Past{Manifest: m, At: pin.At(), Until: pin.Until, PartialTxns: pin.PartialTxns, Fate: pin.Fate, quotas: pin.Quotas}
	if pin.Last == "" {
		return p, nil
	}
	steps, err := pin.steps(ctx, from, m)
	if err != nil {
		return nil, err
	}
	if sumOfIDs(steps) != pin.Sum || pin.Floor > len(steps) {
		return nil, fmt.Errorf("%w: the segments before %s differ", ErrPinned, pin.Last)
	}
	p.Steps = steps
	for _, s := range steps[:pin.Floor] {
		p.Floor = p.Floor.With(PositionOf(s.To))
	}
	return p, nil
}

// steps returns the segments that follow a backup, up to the pin's last. Damage beyond that does not matter.
func (pin Pin) steps(ctx context.Context, from locations.Storage, m *Manifest) ([]*Segment, error) {
	all, _, damage := Followed(ctx, from, m)
	if all == nil {
		return nil, damage
	}
	last := slices.IndexFunc(all.Steps, func(s *Segment) bool { return s.ID == pin.Last })
	if last < 0 {
		return nil, errors.Join(fmt.Errorf("%w: they do not reach segment %s", ErrPinned, pin.Last), damage)
	}
	return all.Steps[:last+1], nil
}

func sumOfIDs(segments []*Segment) string {
	var ids []byte
	for _, s := range segments {
		ids = append(ids, s.ID...)
	}
	return Checksum(ids)
}
