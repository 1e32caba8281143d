package workload

import (
	"context"
	"hash/crc32"
	"slices"
	"strconv"

	"github.com/ringfort/ringfort/tests/history"
	"github.com/ringfort/ringfort/tests/respclient"
)

// The claimed elements of some queues move between several lists by RENAMENX, which overwrites nothing. The
// checker takes those lists for one, so it notices a rename that loses or copies an element.

const (
	formRenaming = "renaming"

	renameScript = "redis.pcall('RENAMENX', ARGV[2], ARGV[3])\n" + claimScript
	finishScript = `local removed = 0
for _, key in ipairs(KEYS) do removed = removed + redis.call('LREM', key, 0, ARGV[1]) end
return removed`
)

func isRenamed(queue string) bool { return crc32.ChecksumIEEE([]byte(queue))%3 != 0 }

// claimedKeys returns three lists in one slot, and one in another.
func claimedKeys(queue string) []string {
	first := claimedKey(queue)
	return []string{first, "{" + first + "}a", "{" + first + "}b", first + "-elsewhere"}
}

func finishAnywhere(queue, element string) []string {
	keys := claimedKeys(queue)
	return slices.Concat([]string{"EVAL", finishScript, strconv.Itoa(len(keys))}, keys, []string{element})
}

// renameAndClaim sends both in a script, a pipeline or a transaction.
func (c *redisClient) renameAndClaim(queue string) {
	keys := claimedKeys(queue)
	c.rng.Shuffle(len(keys), func(i, j int) { keys[i], keys[j] = keys[j], keys[i] })
	if c.rng.IntN(3) == 0 {
		c.claim(queue, formRenaming, "EVAL", renameScript, "1", queue, claimedKey(queue), keys[0], keys[1])
		return
	}
	commands := [][]string{{"RENAMENX", keys[0], keys[1]}, {"RENAMENX", keys[2], keys[0]}, {"LMOVE", queue, claimedKey(queue), "LEFT", "RIGHT"}}
	claim := history.Op{Kind: history.Claim, Key: queue, Form: formRenaming}
	c.finishClaim(c.record([]history.Op{claim}, func(ctx context.Context) (replies []respclient.Reply, err error) {
		if c.rng.IntN(2) == 0 {
			replies, err = c.resp.Pipeline(ctx, commands...)
		} else {
			replies, err = transact(ctx, c.resp, commands...)
		}
		if err != nil {
			return nil, err
		}
		return replies[len(replies)-1:], nil
	})[0])
}
