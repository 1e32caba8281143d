package collection

// Rules selects the behavior of the commands, which is part of the log format (CO1).
type Rules uint8

// The rules are named after their cluster version. The numbers are on disk.
const (
	Rules4 Rules = 0
	Rules5 Rules = 1
	Rules6 Rules = 2
)

// NewestRules are those of new commands. The others remain for entries and intents that are on disk.
const NewestRules = Rules6

// defaultValueBytes is the default of max-value-bytes.
const defaultValueBytes = 1 << 20

// ValueLimitFor returns the lowest max-value-bytes that admits an element of some size. Under Rules5, that
// setting applies to elements only if it is below its default (docs/design/collections.md).
func (r Rules) ValueLimitFor(elementBytes int) int {
	if r < Rules5 {
		return elementBytes
	}
	return min(elementBytes, defaultValueBytes)
}

// Rules returns the oldest rules that have a command with these flags.
func (f Flags) Rules() Rules {
	if f&Since5 != 0 {
		return Rules5
	}
	return Rules4
}

// RulesOfPatch returns the oldest rules that have an encoded patch. Those of Rules4 begin with a type and
// their two flags, and have smaller elements.
func RulesOfPatch(patch []byte) Rules {
	if t := Type((&decoder{rest: patch}).byte() &^ (patchReplaces | flagIncomplete)); t == None || t > Stream {
		return Rules5
	}
	if len(patch) > maxElementBytes4 {
		p, _ := DecodePatch(patch) // whoever applies it reports the error
		for _, e := range p.Elements {
			if !Rules4.allows(p.Type, e) {
				return Rules5
			}
		}
	}
	return Rules4
}

// rulesFor returns the rules under which a command runs. A stored entry may name older rules than its
// command or the head needs, because its leader had not heard of the cluster's version yet.
func (h *Head) rulesFor(cmd *Command) Rules {
	if h.sections != (sections{}) {
		return max(cmd.Rules, Rules5)
	}
	return max(cmd.Rules, cmd.Spec.Flags.Rules())
}
