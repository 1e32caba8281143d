package diskspace

// This file prepares the part of a write-ahead log that is written next.

// Pebble asks for room for each write-ahead log when its first bytes are written:
// 110 % of a full memtable, although the memtables of a young database are far
// smaller and most logs end long before. A log that is synced after each write is
// faster where its blocks are there already, but a few writes' worth of them will
// do. So what was asked for is taken in steps, ahead of the writes, that grow with
// the file: it takes at most twice what is in it, and a step more.
const (
	firstStep   = 256 << 10
	largestStep = 8 * mib
)

// ahead is the room that was asked for a file and that it has. Only its writer uses it.
type ahead struct {
	wanted  int64 // up to where the file will be written, as its writer believes
	taken   int64 // up to where blocks were asked for
	given   int64 // up to where they were given
	zeroed  int64 // up to where the file has zeros
	written int64
}

// step is what to ask for before n bytes are written, nothing if there is room.
func (a *ahead) step(n int) (offset, length int64) {
	end := a.written + int64(n)
	if end <= a.taken || a.taken >= a.wanted {
		return 0, 0
	}
	to := min(end+min(max(a.written, firstStep), largestStep), a.wanted)
	offset, a.taken = a.taken, max(to, end)
	return offset, a.taken - offset
}

// Preallocate implements vfs.File: Write keeps the promise.
func (f *guardedFile) Preallocate(offset, length int64) error {
	f.ahead.wanted = max(f.ahead.wanted, offset+length)
	return nil
}

// takeAhead asks for the blocks of the next writes. It may fail: the writes that follow
// can succeed all the same. While space is low it does nothing.
func (f *guardedFile) takeAhead(n int) {
	offset, length := f.ahead.step(n)
	if length == 0 || f.guard.Level() > OK || !f.guard.Room(uint64(length)) {
		return
	}
	if f.File.Preallocate(offset, length) == nil {
		f.ahead.given = offset + length
		f.guard.wrote(int(length))
	}
}

// A sync of a file that has grown, or has begun to use a block, has to write its inode too, or
// the file system's journal. One that overwrites does not. So zeros go ahead of a log that is
// synced in small pieces. Pebble reads them as the log's end, like the rest of a reused file.
const (
	// smallSync is up to where the second write of each byte costs less than it saves.
	smallSync = 32 << 10
	// zerosFrom spares logs that stay short.
	zerosFrom = 16 << 10
	mostZeros = 256 << 10
	// page is what is written at once: the kernel caches larger writes in larger units, and writes
	// a whole one back at each sync.
	page = 4 << 10
)

// zeroAhead writes zeros behind the next n bytes, if these reach beyond the last ones. It keeps to
// blocks that the file was given.
func (f *guardedFile) zeroAhead(n int) error {
	a := &f.ahead
	end := a.written + int64(n)
	if end <= max(a.zeroed, zerosFrom) || end >= a.given || max(f.unsynced.last, end-f.unsynced.from) > smallSync || f.guard.Level() > OK {
		return nil
	}
	zeros := make([]byte, page)
	to := min(end+min(end, mostZeros), a.given)
	for a.zeroed = (end + page - 1) / page * page; a.zeroed+page <= to; a.zeroed += page {
		if _, err := f.File.WriteAt(zeros, a.zeroed); err != nil {
			return err
		}
	}
	return nil
}
