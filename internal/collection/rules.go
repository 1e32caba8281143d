package collection

import "github.com/ringfort/ringfort/internal/feature"

// Rules selects the behavior of the commands, which is part of the log format (CO1).
type Rules uint8

// The rules are named after their cluster version. The numbers are on disk.
const (
	Rules4 Rules = 0
	Rules5 Rules = 1
	Rules6 Rules = 2
)

// RulesAt returns the rules for new commands at a cluster version.
func RulesAt(level int) Rules {
	if feature.LargeMembers.EnabledAt(level) {
		return Rules6
	}
	if feature.LargeCollections.EnabledAt(level) {
		return Rules5
	}
	return Rules4
}

// defaultValueBytes is the default of max-value-bytes.
const defaultValueBytes = 1 << 20

// ValueLimitFor returns the lowest max-value-bytes that admits an element of some size. Under Rules5, that
// setting applies to elements only if it is below its default (ADR 0065).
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

// RulesOf returns the oldest rules that have an encoded command.
func RulesOf(command []byte) Rules {
	if !IsPatch(command) {
		return FlagsOf(command).Rules()
	}
	d := decoder{rest: command}
	d.header()
	return RulesOfPatch(d.field())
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

// rulesFor returns the rules under which a command runs. A new leader may not have heard of the cluster's
// version yet, but a newer head or command proves that all nodes support it.
func (h *Head) rulesFor(cmd *Command) Rules {
	if h.sections != (sections{}) {
		return max(cmd.Rules, Rules5)
	}
	return max(cmd.Rules, cmd.Spec.Flags.Rules())
}
