package collection

import (
	"fmt"
)

// The basic budget. It is that of Rules4, and the unit in which the work of an entry or a batch of reads is
// bounded. It counts work instead of time, so that all replicas refuse the same commands (CO1).
const (
	// MaxSteps bounds the work. Passing a record in a walk is one step.
	MaxSteps = 1 << 20
	// MaxBytes bounds the elements that are returned, and separately those that are changed.
	MaxBytes = 8 << 20

	accessSteps     = 8   // to look up, write or delete a record, or to begin a walk
	bytesPerStep    = 256 // large records cost more
	elementOverhead = 32  // added to the bytes of each element
)

// The limits of one element ensure that it can always be read, moved and restored (docs/design/collections.md).
const (
	// MaxElementBytes bounds its name and value. It fits a log entry together with the rest of a page.
	MaxElementBytes = 14 << 20
	// MaxNameBytes bounds a field or member, which the transaction that moves it has twice. Under Rules6,
	// sorted sets are exempt, because job queues move the elements of lists into them (docs/design/collections.md).
	MaxNameBytes = MaxElementBytes / 2
	// MaxPopBytes bounds the reply of a write. It has room for any element or page.
	MaxPopBytes = MaxElementBytes + 1<<20

	maxElementBytes4 = MaxBytes / 2
)

// allows reports whether an element is small enough to be stored.
func (r Rules) allows(t Type, e Element) bool {
	size := len(e.Name) + len(e.Value)
	if r < Rules5 {
		return size <= maxElementBytes4
	}
	return size <= MaxElementBytes && (len(e.Name) <= MaxNameBytes || t == SortedSet && r >= Rules6)
}

// ElementLimits describes these limits to a user.
var ElementLimits = fmt.Sprintf("an element may have %d MiB, and a field of a hash or member of a set %d MiB",
	MaxElementBytes>>20, MaxNameBytes>>20)

// elementSizeError is ErrOverBudget for a single element of so many bytes.
type elementSizeError int

func (n elementSizeError) Error() string {
	return fmt.Sprintf("an element of %d bytes is too large (%s)", int(n), ElementLimits)
}

func (elementSizeError) Unwrap() error { return ErrOverBudget }

// Cost is what commands have used of a budget.
type Cost struct{ Steps, Returned, Changed int }

// Add adds another cost.
func (c *Cost) Add(other Cost) {
	c.Steps, c.Returned, c.Changed = c.Steps+other.Steps, c.Returned+other.Returned, c.Changed+other.Changed
}

// Since returns what was added to an earlier cost.
func (c *Cost) Since(earlier Cost) Cost {
	return Cost{c.Steps - earlier.Steps, c.Returned - earlier.Returned, c.Changed - earlier.Changed}
}

// Budget returns what one command may cost, or all commands of a transaction in one shard.
func (r Rules) Budget() Cost {
	if r < Rules5 {
		return Cost{Steps: MaxSteps, Returned: MaxBytes, Changed: MaxBytes}
	}
	return Cost{Steps: 4 * MaxSteps, Returned: 6 * MaxBytes, Changed: 4 * MaxBytes}
}

// OverBudget reports whether the cost exceeds the basic budget.
func (c *Cost) OverBudget() bool { return c.exceeds(Rules4.Budget()) }

func (c *Cost) exceeds(budget Cost) bool {
	return c.Steps > budget.Steps || c.Returned > budget.Returned || c.Changed > budget.Changed
}

// spend reports whether the command may continue.
func (r *run) spend(cost Cost) bool {
	r.cost.Add(cost)
	if r.cost.exceeds(r.rules.Budget()) {
		r.fail(ErrOverBudget)
	}
	if r.cost.Returned-r.covered > reserveStep {
		r.expect(0)
	}
	return r.err == nil
}

func (r *run) spendSteps(steps int, key, value []byte) bool {
	return r.spend(Cost{Steps: steps + (len(key)+len(value))/bytesPerStep})
}
