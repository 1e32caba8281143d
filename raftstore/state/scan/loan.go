package scan

// This file lets a long scan with values merge the slots, in borrowed memory. A seek then yields
// several values instead of one. The scan returns to the index rather than fail for lack of memory.

const (
	// longScan is after how many keys per slot a scan has spent about as much as starting a merge costs.
	longScan = 2
	// minItemsPerSeek is how many items a slot's share must hold. The seek of a merge reads every
	// level of the database, whereas filters limit a lookup to about one.
	minItemsPerSeek = 3

	maxLoanBytes     = 64 << 20
	loanBytesPerSlot = 16 << 10
)

// Memory lends a scan memory that nobody else needs at present.
type Memory interface {
	// Borrow returns a number of bytes in [least, most], or 0.
	Borrow(least, most int) int
	// Recalled reports whether others need the memory now.
	Recalled() bool
	// Return gives it back.
	Return()
}

// BorrowFrom allows the scan to borrow once. The caller returns the memory when the scan has ended.
func (s *Scan) BorrowFrom(m Memory) {
	if s.spec.wantsValues() && len(s.spec.Separator) == 0 {
		s.memory = m
	}
}

type loan struct {
	from     Memory
	bytes    int
	at       NodeCursors
	maxSeeks uint64 // beyond which the index would have been cheaper
}

// mergeValues leaves the index if enough items like those so far fit into the memory that is available.
func (s *Scan) mergeValues() bool {
	w, memory := s.index, s.memory
	s.memory = nil
	if memory == nil || w.lookups == 0 || s.spec.Limit != 0 && s.left <= 2*longScan*uint64(w.slots) {
		return false
	}
	least := uint64(w.slots) * (headOverhead + minItemsPerSeek*(entryOverhead+w.bytes/w.lookups))
	most := min(maxLoanBytes, w.slots*loanBytesPerSlot)
	if least > uint64(most) {
		return false
	}
	bytes := memory.Borrow(int(least), most)
	if bytes == 0 {
		return false
	}
	// Finding a slot takes up to two seeks, and its first fills are short if there is a limit.
	s.loan = &loan{from: memory, bytes: bytes, at: w.at, maxSeeks: s.cost.Seeks + 3*uint64(s.probe.parts.slots())}
	m := s.leaveIndex()
	m.values, m.bound = true, bytes
	return true
}

// reviewLoan ends a merge that has met much larger keys or values than it expected.
func (s *Scan) reviewLoan(found bool) {
	if found {
		s.loan.maxSeeks++
	}
	if s.cost.Seeks > s.loan.maxSeeks || s.walk.held() > s.loan.bytes {
		s.returnToIndex()
	}
}

func (s *Scan) returnToIndex() {
	s.done = !s.spec.skipPast(s.last)
	s.useIndex(s.loan.at)
	s.loan.from.Return()
	s.loan = nil
}
