package state

import (
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/feature"
)

// Rules selects how an entry is applied. Replicas learn of a new cluster version at different times,
// and may replay old entries, so the proposer writes its choice into each entry.
type Rules uint8

// The rules are named after their cluster version. The numbers are on disk.
const (
	Rules4 = Rules(collection.Rules4) // also those of all earlier versions
	Rules5 = Rules(collection.Rules5)
)

// RulesAt returns the rules for new entries at a cluster version.
func RulesAt(level int) Rules {
	if feature.FullDisks.EnabledAt(level) {
		return Rules5
	}
	return Rules4
}

func (r Rules) format() byte { return entryFormat + 16*byte(r) }

// rulesOf returns the rules of an encoded entry, or the newest if its format is unknown.
func rulesOf(entry []byte) Rules {
	if len(entry) > 0 && entry[0]&^formatOwners == Rules4.format() {
		return Rules4
	}
	return Rules5
}
