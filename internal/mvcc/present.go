package mvcc

// Present selects the records that describe the current keys and leases, which no purge changes. It must
// see the records of a namespace in order, so that a key comes before the event that holds its value.
// The zero value is ready for use.
type Present struct {
	values map[string]bool // the keys of the events that hold current values
}

// Includes reports whether a record describes the present.
func (p *Present) Includes(key, value []byte) bool {
	if len(key) == 0 {
		return false
	}
	var v version
	if key[0] == spaceLive && decode(value, &v) && !v.inline {
		if p.values == nil {
			p.values = make(map[string]bool)
		}
		p.values[string(eventKey(v.Position))] = true
	}
	return key[0] == spaceLive || key[0] == spaceLease || key[0] == spaceAttached || p.values[string(key)]
}
