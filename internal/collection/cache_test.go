package collection

import (
	"fmt"
	"testing"
)

func TestAViewFetchesEachElementOfAListOnce(t *testing.T) {
	const n = 3000
	s := newRankedShard(t, Rules5)
	s.restore(List, n, "")
	for name, row := range map[string]struct {
		step       func(i int) (line string, element int)
		maxFetches int
	}{
		"from the left":  {func(i int) (string, int) { return "lpop", i }, 10},
		"from the right": {func(i int) (string, int) { return "rpop", n - 1 - i }, 10},
		"scattered":      {func(i int) (string, int) { return fmt.Sprint("lindex ", i*1013%n), i * 1013 % n }, n / 10},
	} {
		fetches, records := 0, 0
		view := Open(s.head, NewCache(s.head, func(cmd *Command) (Reply, error) {
			reply, err := s.try(cmd)
			fetches, records = fetches+1, records+len(reply.Items[1].Items)/2
			return reply, err
		}))
		for i := range n {
			line, want := row.step(i)
			if reply, _, err := view.Run(parse(line), 1, new(Cost)); err != nil || string(reply.Text) != fmt.Sprint(want) {
				t.Fatalf("%s: got %q and %v, want %d", line, reply.Text, err, want)
			}
		}
		if records > n+10 || fetches > row.maxFetches { // a few records belong to the index
			t.Errorf("%s: %d fetches returned %d records", name, fetches, records)
		}
	}
}
