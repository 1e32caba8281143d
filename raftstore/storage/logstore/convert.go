package logstore

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/storage/diskspace"
	"github.com/ringfort/ringfort/raftstore/storage/pebblefix"
	"github.com/ringfort/ringfort/raftstore/storage/segments"
)

// The first start creates the segments, with the logs that an earlier release may have left in Pebble.
// That database is only read. The high-water mark then switches to the segments in one atomic write
// (LS4), so a start after a crash either begins again or only deletes the old database.

const (
	// copyStepBytes is how much of the old logs is in memory at once.
	copyStepBytes = 1 << 20
	// entryOverhead is more than a segment adds to an entry.
	entryOverhead = 48
)

// convert makes the segments durable, and then a high-water mark that names them.
func convert(o Options, file highWaterFile, found bool) (err error) {
	began := time.Now()
	old := newDB(o)
	defer func() { err = errors.Join(err, old.closeStores()) }()
	contents, err := old.loadPebble(pebblefix.Logger{Log: o.Logger.With("db", "log"), Fatal: o.Fatal}, found)
	if err != nil {
		return err
	}
	if err := old.checkConvertible(file, found); err != nil {
		return err
	}
	if err := old.removeStore(segmentsName); err != nil {
		return err
	}
	var bytes uint64
	for _, span := range contents.Groups {
		bytes += span.Bytes + span.Entries*entryOverhead
	}
	if bytes > 0 && !o.RoomToConvert(bytes) {
		return noRoomToConvert(o.Dir, bytes)
	}
	err = old.copyToSegments(contents)
	if diskspace.OutOfResources(err) { // a quota shows only when it is used up
		return errors.Join(noRoomToConvert(o.Dir, bytes), err, old.removeStore(segmentsName))
	}
	if err != nil {
		return fmt.Errorf("logstore: create the segments in %s: %w", o.Dir, err)
	}
	file.migrated = true
	if err := newHighWater(o.FS, o.Dir, file, o.Failpoints).write(); err != nil {
		return err
	}
	if !old.empty() {
		o.Logger.Info("moved the Raft logs to segment files", "bytes", bytes, "duration", time.Since(began))
	}
	return nil
}

func noRoomToConvert(dir string, bytes uint64) error {
	return kverr.New(kverr.NoSpace, "logstore: the Raft logs in %s have an old format, and the disk has no room for a converted copy "+
		"of %d bytes: free disk space", dir, bytes)
}

func (d *DB) empty() bool { return len(d.mu.groups) == 0 && d.members.weight() == 0 }

// checkConvertible refuses old logs that have lost something. It also makes sure that any segments are
// only an unfinished copy, and not the real logs of a node that has lost its high-water mark.
func (d *DB) checkConvertible(file highWaterFile, found bool) error {
	lostMark := corrupt(d.opts.Dir, &CorruptError{Detail: "it has logs, but their high-water mark is missing or outdated"})
	if err := d.checkHighWater(file); err != nil {
		return err
	}
	if !d.empty() {
		if !found {
			return lostMark
		}
		return nil
	}
	if exist, err := segments.Exist(d.segmentOptions()); err != nil || !exist {
		return err
	}
	recovered, err := segments.Recover(d.segmentOptions())
	if err != nil {
		return d.explain(err)
	}
	contents := recovered.Contents()
	delete(contents.Records, string(formatKey))
	if len(contents.Records) > 0 { // every log has a boundary
		err = lostMark
	}
	return errors.Join(err, recovered.Close())
}

// copyToSegments creates durable segments with the contents of the old database.
func (d *DB) copyToSegments(c segments.Contents) error {
	log, err := segments.Create(d.segmentOptions())
	if err != nil {
		return err
	}
	return errors.Join(d.copyContents(log, c), log.Close()) // which syncs
}

func (d *DB) copyContents(log *segments.Log, c segments.Contents) error {
	var changes []segments.Change
	for _, key := range slices.Sorted(maps.Keys(c.Records)) {
		changes = append(changes, segments.Change{Kind: segments.SetRecord, Head: []byte(key), Body: c.Records[key]})
	}
	size := 0
	for _, group := range slices.Sorted(maps.Keys(c.Groups)) {
		for index := c.Groups[group].First; index <= c.Groups[group].Last; index++ {
			entry, err := readPebble(d.pebble, group, index)
			if err != nil {
				return fmt.Errorf("read entry %d of group %d: %w", index, group, err)
			}
			changes = append(changes, entry)
			size += len(entry.Head) + entryOverhead
			if size < min(copyStepBytes, d.opts.SegmentBytes) {
				continue
			}
			if err := log.Write(changes); err != nil {
				return err
			}
			changes, size = nil, 0
		}
	}
	return log.Write(changes)
}

func (d *DB) removeStore(name string) error {
	if err := d.opts.FS.RemoveAll(d.path(name)); err != nil {
		return fmt.Errorf("logstore: delete the unused copy of the logs: %w", err)
	}
	return nil
}
