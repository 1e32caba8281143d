package changes

// Fork returns another reader of the same buffer, which begins after a version.
func (rd *Reader) Fork(after uint64) (*Reader, error) { return rd.buffer.Reader(after, false) }
