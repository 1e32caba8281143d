package writing

import (
	"context"
	"fmt"
	"strings"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
)

const (
	// reusable is how young a pack must be that no backup names, to become part of one. Prune leaves
	// those alone that are younger than orphanAge: longer than that and the longest backup.
	reusable = 12 * time.Hour
)

// shelf is one directory of packs, as a backup finds it. It is not changed by what the backup writes.
type shelf struct {
	now      time.Time              // of the backup
	there    map[string]int64       // packs that need not be written, and their lengths
	old      map[string]time.Time   // the others, and when they were written
	same     map[string]backup.Pack // of the backup before and of receipts, by Pack.Of
	trusted  map[string]bool        // packs that need not be read either
	receipts string                 // how their names begin
}

// newShelf sorts the listed objects. before are the packs that the previous backup has among them, and
// trusted says that those were checked recently.
func newShelf(listed []locations.Object, before []backup.Pack, trusted bool, receipts string, now time.Time) *shelf {
	s := &shelf{now: now, there: make(map[string]int64), old: make(map[string]time.Time), same: make(map[string]backup.Pack), receipts: receipts}
	named := make(map[string]bool)
	for _, p := range before {
		named[p.Name()], s.same[p.Of] = true, p
	}
	if trusted {
		s.trusted = named
	}
	for _, o := range listed {
		if !o.Archived && !o.Retrieved && (named[o.Name] || now.Sub(o.Modified) < reusable) {
			s.there[o.Name] = o.Bytes
		} else {
			s.old[o.Name] = o.Modified
		}
	}
	s.readReceipts(listed)
	return s
}

func (s *shelf) has(p backup.Pack) bool {
	bytes, found := s.there[p.Name()]
	return found && bytes == p.Bytes
}

// answer tells a task about one pack.
func (s *shelf) answer(q *peerv1.BackupQuestion) *peerv1.BackupAnswer {
	p := backup.Pack{SHA256: q.GetSha256(), Bytes: q.GetBytes()}
	if q.GetOf() != "" {
		p = s.same[q.GetOf()]
	}
	if p.SHA256 == "" {
		return &peerv1.BackupAnswer{}
	}
	return &peerv1.BackupAnswer{Usable: s.has(p), Trusted: s.trusted[p.Name()], Sha256: p.SHA256, Bytes: p.Bytes, Doomed: s.doomed(&p)}
}

// doomed reports whether a Prune may have decided to remove the object of this name, also one whose clock
// is hours ahead. It would do so though the object is written again.
func (s *shelf) doomed(p *backup.Pack) bool {
	modified, found := s.old[p.Name()]
	return found && s.now.Sub(modified) > backup.OrphanAge-reusable
}

// packDir is one directory of packs, as a task writes to it. Its shelf may be in another process.
type packDir struct {
	to       locations.Storage
	receipts string // how their names begin
	ask      askFunc
	damage   *damageFound // of the whole task
}

// known returns an encrypted or salted pack with the given records, if the directory has an intact one.
// reproduce returns those records as the pack had them before it was salted, or nil if it is encrypted.
func (d *packDir) known(ctx context.Context, of string, reproduce func() []byte) (_ backup.Pack, found bool, _ error) {
	answer, err := d.ask(ctx, &peerv1.BackupQuestion{Of: of})
	if err != nil || !answer.GetUsable() {
		return backup.Pack{}, false, err
	}
	p := backup.Pack{SHA256: answer.GetSha256(), Bytes: answer.GetBytes()}
	if d.canReuse(ctx, &p, answer) {
		return p, true, nil
	}
	compressed := reproduce()
	if compressed == nil {
		return backup.Pack{}, false, nil
	}
	found, err = d.repairSalted(ctx, &p, compressed)
	return p, found, err
}

func (d *packDir) stateOf(ctx context.Context, p *backup.Pack) (*peerv1.BackupAnswer, error) {
	if p.HasUniqueName() { // no earlier backup has used it
		return &peerv1.BackupAnswer{}, nil
	}
	return d.ask(ctx, &peerv1.BackupQuestion{Sha256: p.SHA256, Bytes: p.Bytes})
}

// store writes a pack unless it is there and intact, and returns the bytes written. It may rename the pack
// by appending padding, which must not change what the data means.
func (d *packDir) store(ctx context.Context, pack *backup.Pack, data []byte, padding string) (int64, error) {
	state, err := d.stateOf(ctx, pack)
	for err == nil && state.GetDoomed() {
		data = append(data, padding...)
		pack.SHA256, pack.Bytes = backup.Checksum(data), int64(len(data))
		state, err = d.stateOf(ctx, pack)
	}
	if err != nil {
		return 0, err
	}
	if d.canReuse(ctx, pack, state) {
		return 0, nil
	}
	if err := d.to.Put(ctx, pack.Name(), data); err != nil {
		return 0, fmt.Errorf("write %s: %w", pack.Name(), err)
	}
	if pack.HasUniqueName() {
		return pack.Bytes, d.to.Put(ctx, backup.ReceiptName(d.receipts, pack), nil)
	}
	return pack.Bytes, nil
}

// readReceipts finds the packs that they name, and that can be used.
func (s *shelf) readReceipts(listed []locations.Object) {
	for _, o := range listed {
		rest, ours := strings.CutPrefix(o.Name, s.receipts)
		parts := strings.Split(rest, "-")
		if !ours || len(parts) != 3 {
			continue
		}
		if p := (backup.Pack{Of: parts[0], SHA256: parts[1], Bytes: s.there[locations.PackPrefix+parts[1]]}); backup.ReceiptName(s.receipts, &p) == o.Name {
			s.same[p.Of] = p
		}
	}
}
