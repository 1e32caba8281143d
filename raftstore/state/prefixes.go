package state

import "github.com/ringfort/ringfort/shardmap"

// A list of lease prefixes is a format byte, followed by each prefix as a length byte and its bytes.
// It is the key of an OpLeasePrefixes and, unless it is empty, the value of one of the shard's own keys.
const prefixesFormat = 1

// LeasePrefixesOp returns the operation that replaces a shard's lease prefixes. Each has 1 to 255
// bytes, and the encoded list must fit MaxKeyBytes.
func LeasePrefixesOp(prefixes []string) Op {
	return Op{Kind: OpLeasePrefixes, Key: encodePrefixes(prefixes)}
}

func encodePrefixes(prefixes []string) []byte {
	list := []byte{prefixesFormat}
	for _, p := range prefixes {
		list = append(append(list, byte(len(p))), p...)
	}
	return list
}

func decodePrefixes(list []byte) (prefixes []string, err error) {
	c, err := open("lease prefixes", list, prefixesFormat)
	if err != nil {
		return nil, err
	}
	for c.ok() && len(c.b) > 0 {
		p := c.bytes(uint64(c.byte()))
		if len(p) == 0 {
			c.invalidate()
		}
		prefixes = append(prefixes, string(p))
	}
	return prefixes, c.finish("lease prefixes")
}

// LeasePrefixes returns the prefixes under which clients may hold cache leases. They tell a new leader
// which writes must wait for its predecessor's leases. The slice is shared and read-only.
func (m *Machine) LeasePrefixes() []string { return m.prefixes }

func (m *Machine) setPrefixes(w Writer, list []byte) (err error) {
	if m.prefixes, err = decodePrefixes(list); err != nil {
		return err
	}
	key := ownKey(m.record.Arc.From, ownPrefixes)
	if len(m.prefixes) == 0 {
		return w.Delete(key)
	}
	return w.Set(key, list)
}

func loadPrefixes(r Reader, from shardmap.Slot) ([]string, error) {
	list, found, err := r.Get(ownKey(from, ownPrefixes))
	if err != nil || !found {
		return nil, err
	}
	return decodePrefixes(list)
}
