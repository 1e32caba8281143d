package raftstore

// ShardTime returns the shard's current time in microseconds. It returns false unless this replica
// leads and its clock is in step. After the machine has slept, that takes a write.
func (g *Group) ShardTime() (uint64, bool) {
	t := g.leadership.Load()
	if t == nil || !t.ready.Load() {
		return 0, false
	}
	published, clk := *t.published.Load(), g.store.opts.Clock
	return published.stamp(clk.WallMicros(), clk.Mono())
}
