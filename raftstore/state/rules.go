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
	Rules6 = Rules(collection.Rules6)
	Rules7 = Rules6 + 1 // collections have no new rules
	Rules9 = Rules7 + 1 // larger shards have larger tables; see Room

	Rules10 = Rules9 + 1 // etcd namespaces have terms, and removed ones are remembered
)

// NewestRules are those of new entries once an upgrade is finished. The others remain for entries and
// intents that are on disk.
const NewestRules = Rules10

// RulesAt returns the rules of new entries at a cluster version.
func RulesAt(level int) Rules {
	if feature.NamespaceTerms.EnabledAt(level) && feature.RemovedNamespaces.EnabledAt(level) {
		return Rules10
	}
	return Rules9
}

// rulesMask covers what rules add to the format of an entry or an intent. The bit between is formatPrevious.
const rulesMask = 0x58

func (r Rules) bits() byte {
	return [...]byte{Rules4: 0, Rules5: 0x10, Rules6: 0x50, Rules7: 0x58, Rules9: 0x18, Rules10: 0x08}[r]
}

func (r Rules) format() byte { return entryFormat | r.bits() }

// rulesIn returns the rules of an encoded entry or intent. The caller checks the whole format.
func rulesIn(b []byte) Rules {
	for r := range NewestRules {
		if len(b) > 0 && b[0]&rulesMask == r.bits() {
			return r
		}
	}
	return NewestRules
}
