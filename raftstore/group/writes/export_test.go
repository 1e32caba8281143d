package writes

func (w *Writer) ErrLate(urgent bool) error { return w.errLate(&writeCall{urgent: urgent}) }
