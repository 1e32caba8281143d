package history

import (
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/ringfort/ringfort/internal/durable"
)

// This file leaves a gap for writes that were lost without a discard (HF3).

// lostSuffix follows a version in the name of an empty file, which has no contents to damage.
const lostSuffix = ".lost"

// MarkLost says that the versions below upTo may belong to lost writes. Append ignores every span that
// begins among them. The mark is stored, because a shard may stay idle until after the next start. If
// that fails, it lasts until Close.
func (s *Store) MarkLost(upTo uint64) error {
	s.lostUpTo.Store(upTo)
	d := &s.dir
	if err := durable.MakeDir(d.fs, d.path, 0o700); err != nil {
		return err
	}
	f, err := d.fs.Create(d.name(upTo, lostSuffix), writeCategory)
	if err != nil {
		return err
	}
	if err := errors.Join(f.Sync(), f.Close(), d.sync()); err != nil {
		return err
	}
	marks, err := d.lostMarks()
	for _, mark := range marks {
		if mark != upTo {
			err = errors.Join(err, d.fs.Remove(d.name(mark, lostSuffix)))
		}
	}
	return err
}

// LimitLost limits the mark to the present, so that a clock that was once far ahead does not stop
// the recording. It must not run concurrently with MarkLost.
func (s *Store) LimitLost(now uint64) { s.lostUpTo.Store(min(s.lostUpTo.Load(), now)) }

func (s *Store) loadLostMark() error {
	marks, err := s.dir.lostMarks()
	if len(marks) > 0 {
		s.lostUpTo.Store(slices.Max(marks))
	}
	return err
}

func (d *directory) lostMarks() (versions []uint64, _ error) {
	names, err := d.fs.List(d.path)
	for _, name := range names {
		digits, isMark := strings.CutSuffix(name, lostSuffix)
		if version, err := strconv.ParseUint(digits, 10, 64); isMark && err == nil {
			versions = append(versions, version)
		}
	}
	return versions, ignoreMissing(err)
}
