package collection

// sections are the optional parts of a head, by their tags. Each has an encoding of its own, and is absent
// if it is empty. Only Rules5 may add one.
type sections [sectionCount]string

// The tags are on disk.
const (
	sectionInline = iota
	sectionRanks
	sectionTrims
	sectionGroups
	sectionNamespace
	sectionTerm
	sectionCount
)

// appendTo appends the sections that are present, in order: each is its tag, its length and its bytes.
func (s *sections) appendTo(dst []byte) []byte {
	for tag, section := range s {
		if section != "" {
			dst = appendField(append(dst, byte(tag)), section)
		}
	}
	return dst
}

// sections reads the rest of the input. An unknown tag is an error, because it may change what records mean.
func (d *decoder) sections() (s sections) {
	for lowest := 0; d.more(); {
		tag, section := int(d.byte()), d.field()
		if tag < lowest || tag >= sectionCount || len(section) == 0 {
			d.fail()
			break
		}
		s[tag], lowest = string(section), tag+1
	}
	return s
}
