package differential

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/tests/redis/internal/testbed"
)

// trimmedSize allows two removals that are large enough for a range deletion.
const trimmedSize = 9000

// largeTrims fills a collection, and removes most of it in plain commands, a transaction or a script.
func (g *generator) largeTrims(kind, form int) []command {
	key := g.prefix() + "trimmed"
	low, high := g.between(10, 99), g.between(4300, 4400)
	sortedSet := "ZADD 0 03000,ZSCORE 03001,ZREM 03002,ZRANK 08000,ZREMRANGEBYRANK 5 -9,ZINCRBY 6000 06000,ZRANGE 0 -1 WITHSCORES"
	row := []struct{ add, then string }{
		{"RPUSH #", "LREM 1 05000,LTRIM " + high + " -1,LPUSH a,LTRIM 0 " + low + ",RPUSH b,LRANGE 0 -1"},
		{"XADD # f v", "XDEL 77,XTRIM MINID " + high + ",XDEL 78,XADD MAXLEN " + low + " 9999 f v,XRANGE - +"},
		{"ZADD # #", "ZREMRANGEBYSCORE (" + low + " " + high + "," + sortedSet},
		{"ZADD 0 #", "ZREMRANGEBYLEX [000" + low + " (0" + high + "," + sortedSet},
	}[kind]
	words := func(line string) []string { return slices.Insert(strings.Fields(line), 1, key) }

	var commands, then []command
	for i := range trimmedSize {
		commands = append(commands, newCommand(words(strings.ReplaceAll(row.add, "#", strconv.Itoa(100_001 + i)[1:]))...))
	}
	var calls []string
	for line := range strings.SplitSeq(row.then, ",") {
		then, calls = append(then, newCommand(words(line)...)), append(calls, "redis.call('"+strings.Join(words(line), "','")+"')")
	}
	read := then[len(then)-1]
	switch form {
	case 1:
		then = slices.Concat([]command{newCommand("MULTI")}, then, []command{newCommand("EXEC")})
	case 2:
		then = []command{newCommand("EVAL", "return {"+strings.Join(calls, ",")+"}", "1", key)}
	}
	return slices.Concat(commands, then, []command{read, newCommand("DEL", key)})
}

func TestLargeTrimsMatchRedis(t *testing.T) {
	r := &run{t: t, seed: *seedWanted, ringfort: testbed.StartRingfort(t, false), redis: testbed.StartRedis(t), record: newRecord()}
	s := r.open(2)
	for kind := range 4 {
		for form := range 3 {
			for pipeline := range slices.Chunk(s.largeTrims(kind, form), 500) {
				if _, err := s.send(pipeline...); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
}
