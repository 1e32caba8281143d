package sentinel

import (
	"slices"
	"strings"
	"unicode"
)

// DefaultName is listed and announced even if it is not configured.
const DefaultName = "mymaster"

const (
	maxNames     = 256 // besides the configured ones
	maxNameBytes = 128
)

// names are those for which changes are announced.
type names struct {
	configured []string     // sorted and immutable
	asked      []string     // sorted
	incomplete [groups]bool // a name of the group was not remembered
}

func (n *names) add(name string) {
	switch i, known := slices.BinarySearch(n.asked, name); {
	case known || slices.Contains(n.configured, name):
	case len(n.asked) >= maxNames || !announceable(name):
		n.incomplete[groupOf(name)] = true
	default:
		n.asked = slices.Insert(n.asked, i, name)
	}
}

// announceable excludes spaces, with which a name could put its own address into the event of another,
// and invalid UTF-8, which peers could not be sent.
func announceable(name string) bool {
	unfit := func(r rune) bool { return r == ' ' || r == unicode.ReplacementChar || !unicode.IsPrint(r) }
	return name != "" && len(name) <= maxNameBytes && !strings.ContainsFunc(name, unfit)
}

func (n *names) inGroup(group int) []string {
	return slices.DeleteFunc(slices.Concat(n.configured, n.asked), func(name string) bool { return groupOf(name) != group })
}
