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
	return bytes, nil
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
