package power

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// outcome is what a writer was told of a write.
type outcome int

const (
	acknowledged outcome = iota
	inDoubt
	refused // it was certainly not applied
)

type kind int

const (
	put kind = iota
	remove
	add // 1 to a counter
)

// effect is what one write does to one key. A transaction has several.
type effect struct {
	key     string
	kind    kind
	value   string // of a put; no other write has it
	stored  []byte // the value with its padding
	sum     int64  // of an add that is acknowledged
	version uint64 // of a write that is
	call    time.Duration
	ret     time.Duration
	outcome outcome
}

// item is a key that is there.
type item struct {
	value   string
	version uint64
}

// finding is something wrong with a key.
type finding struct {
	lost int // effects of acknowledged writes that are gone
	text string
}

// check says what is wrong with a state, given an earlier one and what was written in
// between. Adds and other writes must be of different keys.
func check(before map[string]item, effects []effect, after map[string]item) (found []finding) {
	byKey := map[string][]effect{}
	for _, e := range effects {
		byKey[e.key] = append(byKey[e.key], e)
	}
	all := maps.Clone(after)
	maps.Copy(all, before)
	for key := range byKey {
		all[key] = item{}
	}
	for _, key := range slices.Sorted(maps.Keys(all)) {
		base, hadBase := before[key]
		k := keyChecker{key: key, base: base, hadBase: hadBase, effects: byKey[key]}
		k.held, k.there = after[key]
		k.sort()
		k.order()
		if isCounter(key) {
			k.counter()
		} else {
			k.register()
		}
		found = append(found, k.found...)
	}
	return append(found, torn(after)...)
}

// isCounter goes by the names that the load gives.
func isCounter(key string) bool { return strings.HasPrefix(key, "c/") || strings.HasSuffix(key, "}/n") }

// keyChecker checks one key.
type keyChecker struct {
	key     string
	base    item
	hadBase bool
	effects []effect
	held    item
	there   bool

	acked []effect // by version
	top   uint64   // the highest version that is acknowledged
	found []finding
}

// wrong notes what is, and when the last acknowledged write was.
func (k *keyChecker) wrong(lost int, format string, args ...any) {
	text := k.key + ": " + fmt.Sprintf(format, args...)
	if n := len(k.acked); n > 0 {
		text += fmt.Sprintf(" (the last one of the acknowledged ones from %v to %v)", k.acked[n-1].call, k.acked[n-1].ret)
	}
	k.found = append(k.found, finding{lost, text})
}

func (k *keyChecker) sort() {
	for _, e := range k.effects {
		if e.outcome == acknowledged {
			k.acked = append(k.acked, e)
		}
	}
	slices.SortFunc(k.acked, func(a, b effect) int { return cmp.Compare(a.version, b.version) })
	k.top = k.base.version
	if n := len(k.acked); n > 0 {
		k.top = max(k.top, k.acked[n-1].version)
	}
}

// order wants versions to rise as writes followed each other: a write that is lost is
// often known by another one that got its version.
func (k *keyChecker) order() {
	last, latestCall := k.base.version, time.Duration(0)
	for _, e := range k.acked {
		switch {
		case e.version <= k.base.version:
			k.wrong(0, "acknowledged with version %d, but there had been version %d", e.version, k.base.version)
		case e.version == last:
			k.wrong(0, "two writes acknowledged with version %d", e.version)
		}
		if e.ret < latestCall {
			k.wrong(0, "version %d was acknowledged before a write with a lower one began", e.version)
		}
		last, latestCall = e.version, max(latestCall, e.call)
	}
}

// above counts the acknowledged writes with a higher version.
func (k *keyChecker) above(version uint64) (n int) {
	if k.base.version > version {
		n++
	}
	for _, e := range k.acked {
		if e.version > version {
			n++
		}
	}
	return n
}

func (k *keyChecker) register() {
	if !k.there {
		k.absent()
		return
	}
	if k.hadBase && k.held.value == k.base.value {
		k.holds(acknowledged, k.base.version)
		return
	}
	for _, e := range k.effects {
		if e.kind == put && e.value == k.held.value {
			k.holds(e.outcome, e.version)
			return
		}
	}
	k.wrong(0, "holds %.60q, which nobody wrote", k.held.value)
}

// holds checks a value that a write with that outcome and version put there.
func (k *keyChecker) holds(o outcome, version uint64) {
	switch {
	case o == refused:
		k.wrong(0, "holds %.60q, which was refused", k.held.value)
	case o == acknowledged && k.held.version != version:
		k.wrong(0, "holds %.60q with version %d, but it was acknowledged with %d", k.held.value, k.held.version, version)
	case k.held.version < k.top:
		k.wrong(k.above(k.held.version), "holds version %d, but %d was acknowledged", k.held.version, k.top)
	case o == inDoubt && k.held.version == k.top:
		k.wrong(0, "holds a write in doubt with the version %d of one that was acknowledged", k.top)
	}
}

// absent checks a key that is not there.
func (k *keyChecker) absent() {
	removed := uint64(0)
	for _, e := range k.effects {
		switch {
		case e.kind != remove:
		case e.outcome == inDoubt:
			return
		case e.outcome == acknowledged:
			removed = max(removed, e.version)
		}
	}
	if removed < k.top {
		k.wrong(k.above(removed), "is not there, but version %d was acknowledged", k.top)
	}
}

func (k *keyChecker) counter() {
	number := func(i item) (n int64) {
		if i.version == 0 {
			return 0
		}
		n, err := strconv.ParseInt(i.value, 10, 64)
		if err != nil {
			k.wrong(0, "is no number: %.60q", i.value)
		}
		return n
	}
	doubts := int64(0)
	for _, e := range k.effects {
		if e.outcome == inDoubt {
			doubts++
		}
	}
	floor, held := number(k.base), number(k.held)
	last, wrong := floor, false
	for _, e := range k.acked {
		floor++
		if !wrong && (e.sum < floor || e.sum > floor+doubts || e.sum <= last) {
			wrong = true // those that follow are likely so too
			k.wrong(0, "sum %d of version %d, after %d and at least %d, with %d adds in doubt", e.sum, e.version, last, floor, doubts)
		}
		last = max(last, e.sum)
	}
	switch floor = max(floor, last); {
	case held < floor:
		k.wrong(int(floor-held), "holds %d, but %d was acknowledged", held, floor)
	case held > floor+doubts:
		k.wrong(0, "holds %d after %d, with %d adds in doubt", held, floor, doubts)
	case k.held.version < k.top:
		k.wrong(1, "holds version %d, but %d was acknowledged", k.held.version, k.top)
	}
}

// torn wants transactions whole. Each adds one to {group}/n, writes the name of an
// element to {group}/last and puts the element at {group}/e/NAME.
func torn(state map[string]item) (found []finding) {
	type group struct {
		elements int64
		newest   item // its value is the name
	}
	groups := map[string]*group{}
	of := func(tag string) *group {
		if groups[tag] == nil {
			groups[tag] = &group{}
		}
		return groups[tag]
	}
	for key, i := range state {
		tag, part, ok := strings.Cut(key, "}/")
		if !ok {
			continue
		}
		g := of(tag)
		if name, ok := strings.CutPrefix(part, "e/"); ok {
			g.elements++
			if i.version > g.newest.version {
				g.newest = item{name, i.version}
			}
		}
	}
	for _, tag := range slices.Sorted(maps.Keys(groups)) {
		g, n, last := groups[tag], state[tag+"}/n"], state[tag+"}/last"]
		if n.value != strconv.FormatInt(g.elements, 10) || n.version != g.newest.version || last != g.newest {
			found = append(found, finding{0, fmt.Sprintf("%s}: %d elements, the newest %v; but n is %v and last is %v", tag, g.elements, g.newest, n, last)})
		}
	}
	return found
}

// unsettled are the writes in doubt that a state does not show: some node may apply
// them yet, as long as not all nodes were without power.
func unsettled(effects []effect, state map[string]item) (left []effect) {
	for _, e := range effects {
		if e.outcome == inDoubt && (e.kind != put || state[e.key].value != e.value) {
			left = append(left, e)
		}
	}
	return left
}
