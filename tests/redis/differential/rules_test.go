package differential

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"
)

// rule is a documented difference between Ringfort and Redis. It applies only to the commands that
// the generator marks with it. All other replies must be identical.
type rule struct {
	name string
	// refusal is how Ringfort's error must begin. Redis does not get the command, because it would
	// execute it.
	refusal string
	// tolerates decides about replies that are not identical. Skew is the longest time that has
	// passed between the two servers' executions of one command.
	tolerates func(c command, ringfort, redis reply, skew time.Duration) bool
}

// Limits that Redis does not have.
const (
	maxKey      = 4096
	maxValue    = 1 << 20
	manyKeys    = 1100
	tooManyKeys = 32_700
	maxTTL      = 100 * 365 * 24 * time.Hour
)

var (
	keySize   = &rule{name: "key size", refusal: "ERR a key must have"}
	valueSize = &rule{name: "value size", refusal: "ERR string exceeds maximum allowed size"}
	keyCount  = &rule{name: "keys per command", refusal: "TOOLARGE too many keys"}

	keyCommands = &rule{name: "commands in transactions and scripts", refusal: "ERR"}
	allKeys     = &rule{name: "commands in transactions and scripts", refusal: "UNSUPPORTED"}

	// A longer TTL is capped.
	longTTL = &rule{name: "longest TTL", tolerates: func(_ command, ringfort, _ reply, skew time.Duration) bool {
		got, ok := ringfort.integer()
		short := maxTTL - time.Duration(got)*time.Second
		return ok && short >= 0 && short <= 2*skew+2*time.Second
	}}

	// Redis would let the connection continue on database 0.
	refusedSelect = &rule{name: "refused SELECT", refusal: "NODB"}
	// Redis reports a database that it does not have with the code ERR.
	unknownDatabase = &rule{name: "unknown database", tolerates: func(_ command, ringfort, redis reply, _ time.Duration) bool {
		const reason = " DB index is out of range"
		return ringfort.isError() && strings.HasPrefix(ringfort.text, "NODB"+reason) && strings.HasPrefix(redis.text, "ERR"+reason)
	}}

	// The servers execute a command at different times, so a remaining TTL differs, and so does a
	// deadline that was given as a TTL. A deadline that was given as such must be exact.
	elapsedTime = &rule{name: "elapsed time", tolerates: func(c command, ringfort, redis reply, skew time.Duration) bool {
		got, ok1 := ringfort.integer()
		want, ok2 := redis.integer()
		unit := time.Second
		if strings.HasPrefix(c.subject, "P") {
			unit = time.Millisecond
		}
		if strings.HasSuffix(c.subject, "EXPIRETIME") && want >= firstDeadline.UnixNano()/int64(unit) {
			return false
		}
		return ok1 && ok2 && got > 0 && want > 0 && max(got-want, want-got) <= int64(2*skew/unit)+2
	}}

	// KEYS and SCAN return keys in another order, and SCAN has other cursors and pages.
	keyOrder = &rule{name: "key order", tolerates: func(_ command, ringfort, redis reply, _ time.Duration) bool {
		return ringfort.isArray() && redis.isArray() && slices.Equal(ringfort.texts(), redis.texts())
	}}

	// Each node has its own scripts, and it keeps those of a transaction that WATCH has aborted.
	scriptCache = &rule{name: "script cache", tolerates: func(_ command, ringfort, redis reply, _ time.Duration) bool {
		return ringfort.isArray() && len(ringfort.items) == len(redis.items)
	}}

	// The % operator is exact. In Redis it has rounding errors, which show above 2^53.
	luaRemainder = &rule{name: "Lua remainder", tolerates: func(_ command, ringfort, _ reply, _ time.Duration) bool {
		return ringfort.raw == ":808\r\n" // 2^63 % 1000
	}}

	// Redis saturates a field to its maximum if it is set to about -2^63, and WATCH there misses that a
	// key grew for a write that then failed.
	fieldOverflow = &rule{name: "BITFIELD overflow", tolerates: func(c command, ringfort, _ reply, _ time.Duration) bool {
		if c.subject == "EXEC" {
			return ringfort.isNull()
		}
		return slices.Equal(ringfort.texts(), []string{"-128", "0"})
	}}
)

var rules = []*rule{
	keySize, valueSize, longTTL, keyCount, keyCommands, allKeys, refusedSelect, unknownDatabase,
	elapsedTime, keyOrder, scriptCache, luaRemainder, fieldOverflow,
	elementOrder, randomElements, approximateTrim, generatedID, negativeZero, longMembers, lowestRank, idleTrim,
	blockingInScript, invalidID, groupTimes, watchedGroup, invalidGroupID, scannedScore, budget,
}

const (
	manual            = "../../../docs/redis/guide.md"
	collectionsManual = "../../../docs/redis/compatibility.md"
)

func TestRulesAreDocumented(t *testing.T) {
	var text string
	for _, path := range []string{manual, collectionsManual} {
		page, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		text += strings.ToLower(strings.ReplaceAll(string(page), "`", ""))
	}
	for _, r := range rules {
		if !strings.Contains(text, strings.ToLower(r.name)) {
			t.Errorf("neither %s nor %s mentions %q", manual, collectionsManual, r.name)
		}
	}
}
