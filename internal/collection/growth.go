package collection

// Takes reports whether the command removes elements as a consumer does. Producers use the
// exceptions to cap a collection, or to move the window of a rate limiter.
func (s *Spec) Takes() bool {
	return s.Flags&Removes != 0 && s.Name != "ltrim" && s.Name != "xtrim" && s.Name != "zremrangebyscore"
}

// Growth returns how many bytes of elements the changes in memory add, less those that they remove, and
// adds its work to cost. It ignores the order of a sorted set, so that a job has about the same size in
// every type.
func (c *Collection) Growth(cost *Cost) (bytes int, err error) {
	for rec := range c.Written() {
		if rec.Key[0] != elementSpace {
			break
		}
		if !rec.Deleted {
			bytes += len(rec.Key) + len(rec.Value)
		}
		if c.records.base == nil {
			continue
		}
		old, found, err := c.records.base.Get(rec.Key)
		if err != nil {
			return 0, err
		}
		cost.Steps += accessSteps + len(old)/bytesPerStep
		if found {
			bytes -= len(rec.Key) + len(old)
		}
	}
	dropped, err := c.droppedSize(cost)
	return bytes + c.joinedBytes - dropped, err
}

// Workers must be able to join a stream on a full disk, so this many groups of a stream and consumers of a
// group do not count as growth. Both are part of the log format.
const (
	freeGroups    = 16
	freeConsumers = 4096
)

// chargeJoin follows an XGROUP command that has raised the number of groups or consumers to count.
func (c *Collection) chargeJoin(name []byte, count, free int64) {
	if count > free {
		c.joinedBytes += elementOverhead + len(name)
	}
}

// droppedSize returns at most the bytes of the stored elements in the dropped spans. It stops when they
// outweigh what a transaction can add, after the basic budget, or earlier if the entry has cost much.
func (c *Collection) droppedSize(cost *Cost) (size int, err error) {
	limit := min(cost.Steps+MaxSteps, Rules5.Budget().Steps)
	for m := range c.records.masks {
		if m.from[0] > scoreSpace || err != nil {
			continue
		}
		r := run{Collection: c}
		err = m.below.Walk(m.from, m.to, false, func(key, value []byte) bool {
			e, ok := r.decode(key, value)
			size += c.uncountedSize(e)
			cost.Steps += accessSteps + len(value)/bytesPerStep
			return ok && cost.Steps < limit && size < 2*Rules5.Budget().Changed
		})
	}
	return size, err
}

// uncountedSize returns the size of a dropped element's record, unless Growth has met that among the changes.
func (c *Collection) uncountedSize(e Element) int {
	key := c.head.Type.elementKey(e.Name)
	switch {
	case c.head.Type != SortedSet:
		return len(key) + len(e.Value)
	case c.records.written != nil && c.records.written.Has(Record{Key: key}):
		return 0
	}
	return len(key) + len(appendField(nil, e.Name)) + len(e.Value)
}

// MayRemove reports whether an encoded command is meant to remove elements. That includes XADD with exact
// trimming. With approximate trimming, which producers use, most calls remove nothing.
func MayRemove(command []byte) bool {
	if spec := SpecOf(command); spec == nil || spec.Name != "xadd" {
		return FlagsOf(command)&Removes != 0
	}
	cmd, err := DecodeCommand(command)
	if err != nil {
		return false
	}
	t, _, _ := new(run).parseAddOptions(cmd.Args)
	return (t.byLength || t.byID) && !t.approximate
}

// LeastSize returns the bytes of the elements in the first page, and adds its work to cost. An
// inconsistent collection is no error, because deleting it must remain possible.
func (c *Collection) LeastSize(cost *Cost) (bytes int, err error) {
	page, _, err := c.Page(nil)
	if IsFault(err) {
		return 0, nil
	}
	for _, e := range page.Elements {
		bytes += len(e.Name) + len(e.Value)
	}
	cost.Steps += accessSteps + len(page.Elements) + bytes/bytesPerStep
	return bytes, err
}
