package differential

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

var (
	// Hashes and sets have no order, and scans have other cursors and pages. Where a page is not the
	// only one, compareKeyspace compares whole iterations.
	elementOrder = &rule{name: "another order", tolerates: func(c command, ringfort, redis reply, _ time.Duration) bool {
		if ringfort.isPage() && redis.isPage() {
			if ringfort.items[0].text != "0" || redis.items[0].text != "0" {
				return true
			}
			ringfort, redis = ringfort.items[1], redis.items[1]
		}
		return sameElements(c, ringfort, redis)
	}}

	randomElements = &rule{name: "random elements", tolerates: func(_ command, ringfort, redis reply, _ time.Duration) bool {
		return sameShape(ringfort, redis)
	}}

	// With ~, the servers keep different numbers of additional entries.
	approximateTrim = &rule{name: "trimming a stream", tolerates: randomElements.tolerates}

	// The ID that XADD makes for * contains the time.
	generatedID = &rule{name: "elapsed time", tolerates: func(_ command, ringfort, redis reply, skew time.Duration) bool {
		got, err1 := strconv.ParseInt(strings.TrimSuffix(ringfort.text, "-0"), 10, 64)
		want, err2 := strconv.ParseInt(strings.TrimSuffix(redis.text, "-0"), 10, 64)
		return err1 == nil && err2 == nil && max(got-want, want-got) <= 2*skew.Milliseconds()+2
	}}

	negativeZero = &rule{name: "score -0", tolerates: func(_ command, ringfort, redis reply, _ time.Duration) bool {
		return sameShape(ringfort, redis) && ringfort.text == "0" && redis.text == "-0"
	}}

	// In Redis, the notation of a score with 18 or 19 digits in ZSCAN depends on how the set is stored.
	scannedScore = &rule{name: "with an exponent", tolerates: elementOrder.tolerates}

	// Members with the same score and the same first orderedBytes are in an arbitrary order.
	longMembers = &rule{name: "first 1,024 bytes", tolerates: elementOrder.tolerates}

	// For WATCH in Redis, every LTRIM of a list is a change.
	idleTrim = &rule{name: "LTRIM that removes nothing", tolerates: func(_ command, ringfort, redis reply, _ time.Duration) bool {
		return ringfort.isArray() && redis.isNull()
	}}

	// Redis 7.0 accepts this rank, although it cannot be negated.
	lowestRank = &rule{name: "rank -2^63", tolerates: func(c command, ringfort, _ reply, _ time.Duration) bool {
		return slices.Contains(c.args, "-9223372036854775808") && strings.HasPrefix(ringfort.raw, "-ERR value is out of range, value must")
	}}

	// Redis 7.0 refuses most blocking commands in scripts.
	blockingInScript = &rule{name: "blocking commands in scripts", tolerates: func(_ command, ringfort, redis reply, _ time.Duration) bool {
		return ringfort.isNull() && strings.Contains(redis.text, "not allowed")
	}}

	// XREAD checks all IDs before any type, and has no special error for the ID of consumer groups.
	invalidID = &rule{name: "invalid ID", tolerates: func(_ command, ringfort, redis reply, _ time.Duration) bool {
		return strings.HasPrefix(ringfort.raw, "-ERR Invalid stream ID") &&
			(strings.HasPrefix(redis.raw, "-WRONGTYPE") || strings.HasPrefix(redis.raw, "-ERR The > ID"))
	}}

	budget = &rule{name: "budget", refusal: "TOOLARGE the command would visit"}
)

func (r reply) isPage() bool { return r.isArray() && len(r.items) == 2 && r.items[1].isArray() }

// elements returns the items of a reply to a command in sorted order. A name stays with its value or score.
func elements(name string, items []reply) (raws []string) {
	paired := slices.Contains([]string{"HGETALL", "HSCAN", "ZSCAN"}, name)
	for i, item := range items {
		if paired && i%2 == 1 {
			if n, err := strconv.ParseInt(item.text, 10, 64); name == "ZSCAN" && err == nil && max(n, -n) >= 1e17 { // see scannedScore
				text := strconv.FormatFloat(float64(n), 'g', 17, 64)
				item.raw = fmt.Sprintf("$%d\r\n%s\r\n", len(text), text)
			}
			raws[len(raws)-1] += item.raw
		} else {
			raws = append(raws, item.raw)
		}
	}
	slices.Sort(raws)
	return raws
}

func sameElements(c command, a, b reply) bool {
	return len(a.items) > 0 && a.raw[0] == b.raw[0] && slices.Equal(elements(c.subject, a.items), elements(c.subject, b.items))
}

// sameShape reports whether two successful replies have the same types and numbers of items.
func sameShape(a, b reply) bool {
	return a.raw[0] == b.raw[0] && !a.isError() && a.isNull() == b.isNull() && slices.EqualFunc(a.items, b.items, sameShape)
}
