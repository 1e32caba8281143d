package keyspace

import (
	"context"
	"iter"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
)

// script is a scan with a key for each letter, in which ! is the refusal of an older node.
type script string

func (s script) Scan(context.Context, client.Keys, ...client.ScanOption) iter.Seq2[client.Item, error] {
	return func(yield func(client.Item, error) bool) {
		for _, letter := range s {
			var err error
			if letter == '!' {
				err = client.ErrFormat
			}
			if !yield(client.Item{Key: string(letter)}, err) {
				return
			}
		}
	}
}

func TestOnlyARefusalBeforeTheFirstKeyFallsBack(t *testing.T) {
	for _, tc := range []struct {
		from     script
		twice    string
		warnings int
	}{{"ab", "abab", 0}, {"!", "xyxy", 1}, {"a!", "a!a!", 0}} {
		var stderr, got strings.Builder
		scanner := WithOlderNodes(&output.Printer{Stderr: &stderr}, tc.from, script("xy"))
		for range 2 {
			for item := range scanner.Scan(t.Context(), client.All()) {
				got.WriteString(item.Key)
			}
		}
		if got.String() != tc.twice || strings.Count(stderr.String(), "warning") != tc.warnings {
			t.Errorf("%s: got %q and %q", tc.from, &got, &stderr)
		}
	}
}
