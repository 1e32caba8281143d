package client

import "fmt"

// StartAfter makes a scan begin after key in the scan's own order, so it paginates with any
// combination of [ByKey], [BySlot] and [Reverse]. Pass the last key of the previous page, which
// need not exist any more, and keep the selection and the order. An empty key starts at the
// beginning.
//
// To watch from the first page's token afterward, read the later pages at the default
// consistency level or [AtLeast] that token. Otherwise they may be older than the token.
func StartAfter(key string) ScanOption {
	return scanOption(func(c *scanConfig) { c.startAfter, c.paged = key, true })
}

// checkStart returns why a Scan cannot begin as asked, or "" if it can.
func (s *scan) checkStart() string {
	if most := int(s.client.limits.key.Load()); len(s.startAfter) > most {
		return fmt.Sprintf("the key of StartAfter has %d bytes, the limit for keys is %d", len(s.startAfter), most)
	}
	// This is how a loop that passes its last key to Keys.After would lose keys.
	ascending := !s.reverse && (!s.bySlot || s.keys.arc().Len() == 1)
	if s.keys.raised && s.limit != 0 && !ascending && !s.paged {
		return "Keys.After selects the greater keys, so it cannot paginate with Reverse or BySlot: " +
			`pass the last key to the option StartAfter instead, or add StartAfter("") if After is meant as a lower bound`
	}
	return ""
}

// start creates the first shard scan, unless no key can follow the start.
func (s *scan) start() {
	var lastKey []byte
	switch {
	case s.startAfter == "":
	case s.bySlot:
		lastKey = []byte(s.startAfter) // as if the scan had been interrupted there
	case s.reverse:
		s.keys = s.keys.before(s.startAfter)
	default:
		s.keys = s.keys.After(s.startAfter)
	}
	if !s.keys.nothing {
		st := s.newShardScan(s.keys.arc())
		st.lastKey = lastKey
		s.pending = []*shardScan{st}
	}
}
