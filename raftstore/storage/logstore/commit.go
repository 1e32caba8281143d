package logstore

// Committed returns an index up to which the log is known to be committed, or 0. It survives a crash,
// but lags behind Raft's commit index.
func (g *Group) Committed() uint64 { return g.readState().commitIndex }

// RecordCommitted notes how far some logs are committed. It costs no sync, and becomes durable with
// the next one.
func (d *DB) RecordCommitted(indexes map[*Group]uint64) error {
	if len(indexes) == 0 {
		return nil
	}
	return d.do(&request{op: commitOp(indexes)})
}

// commitOp runs in a batch of its own.
type commitOp map[*Group]uint64

// advances is false for a log that has been retired, which has no entries.
func (s *logState) advances(committed uint64) bool {
	return s.commitIndex < committed && committed <= s.last
}

func (o commitOp) stage(b *batch) error {
	for g, index := range o {
		if g.state.advances(index) {
			b.setRecordLazily(recordKey(g.id, kindCommitted), numbers(index))
		}
	}
	return nil
}

func (o commitOp) publish() {
	for g, index := range o {
		if g.state.advances(index) {
			g.change(func(s *logState) { s.commitIndex = index })
		}
	}
}
