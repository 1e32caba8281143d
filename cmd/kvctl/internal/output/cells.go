package output

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"

	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/shardmap"
)

// Fields joins the cells of a line.
func Fields(cells ...any) string {
	return strings.Join(Strings(cells, func(c any) string { return fmt.Sprint(c) }), "\t")
}

// Strings formats each element of a list.
func Strings[T any](list []T, word func(T) string) []string {
	words := make([]string, len(list))
	for i, e := range list {
		words[i] = word(e)
	}
	return words
}

// OneLine is the more particular of two problems, fit for a cell.
func OneLine(shard, replica string) string {
	if replica == "" {
		replica = shard
	}
	return strings.NewReplacer("\n", "; ", "\t", " ").Replace(replica)
}

// OrDash is a number that may not be known.
func OrDash(n *uint64) string {
	if n == nil {
		return "-"
	}
	return fmt.Sprint(*n)
}

// SizeOrDash is a number of bytes that may not be known, for people.
func SizeOrDash(n *uint64) string {
	if n == nil {
		return "-"
	}
	return humanize.IBytes(*n)
}

// Age is a time in seconds for people.
func Age(seconds float64) string {
	d := time.Duration(seconds * float64(time.Second))
	switch {
	case d < time.Minute:
		return fmt.Sprintf("%.0fs", d.Seconds())
	case d < time.Hour:
		return fmt.Sprintf("%dm%02ds", int(d.Minutes()), int(d.Seconds())%60)
	case d < 48*time.Hour:
		return fmt.Sprintf("%dh%02dm", int(d.Hours()), int(d.Minutes())%60)
	}
	return fmt.Sprintf("%dd%02dh", int(d.Hours())/24, int(d.Hours())%24)
}

// Period formats seconds in the largest unit that divides them, as the flags take them.
func Period(seconds float64) string {
	switch d := time.Duration(seconds) * time.Second; {
	case d == 0 || d%time.Minute != 0:
		return d.String()
	case d%time.Hour != 0:
		return fmt.Sprintf("%dm", d/time.Minute)
	case d%(24*time.Hour) != 0:
		return fmt.Sprintf("%dh", d/time.Hour)
	default:
		return fmt.Sprintf("%dd", d/(24*time.Hour))
	}
}

// Micros formats microseconds as a latency.
func Micros(us int64) string {
	if us < 1000 {
		return fmt.Sprintf("%d µs", us)
	}
	return fmt.Sprintf("%.2f ms", float64(us)/1000)
}

// WaitOrDash formats microseconds as a latency, and 0 as a dash.
func WaitOrDash(us uint64) string {
	switch d := time.Duration(us) * time.Microsecond; {
	case d == 0:
		return "-"
	case d >= time.Second:
		return fmt.Sprintf("%.2f s", d.Seconds())
	}
	return Micros(int64(us))
}

// ShardCount formats a number of shards, such as "1 shard".
func ShardCount(n int) string { return english.Plural(n, "shard", "") }

// NodeLabel returns the name of a node, or its short ID if it has none.
func NodeLabel(name, id string) string {
	return Coding{}.Printable(cmp.Or(name, shardmap.NodeID(id).Short()))
}

// DescribeKey returns the quoted name of a stored key, and its database unless that is 0.
func DescribeKey(stored string) string {
	if name, is := database.NamespaceOf(stored); is {
		return fmt.Sprintf("%q (etcd namespace)", name)
	}
	db, key := database.Split(stored)
	if db == 0 {
		return strconv.Quote(key)
	}
	return fmt.Sprintf("%q in database %s", key, db)
}

// SlotRange formats a slot range with inclusive bounds.
func SlotRange(slots shardmap.Arc) string { return fmt.Sprintf("%d-%d", slots.From, slots.To-1) }

// ShellQuote makes text one word of a shell, as it is if it is one already.
func ShellQuote(text string) string {
	plain := func(r rune) bool {
		return r < 0x80 && (unicode.IsLetter(r) || unicode.IsDigit(r) || strings.ContainsRune("/._-+,:=@%", r))
	}
	if text != "" && strings.IndexFunc(text, func(r rune) bool { return !plain(r) }) < 0 {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}

// WarningLines formats warnings. Consecutive warnings share a hint that they have in common.
func WarningLines(warnings []health.Problem) (lines []string) {
	for i, w := range warnings {
		lines = append(lines, "warning: "+w.What)
		if i+1 == len(warnings) || warnings[i+1].Hint != w.Hint {
			lines = append(lines, "hint: "+w.Hint)
		}
	}
	return lines
}

// SplitKey returns a stored key as its clients know it, and what a table adds to name its database.
func SplitKey(stored []byte) (key []byte, suffix string) {
	if name, is := database.NamespaceOf(stored); is {
		return []byte(name), " (etcd namespace)"
	}
	db, key := database.Split(stored)
	if db == 0 {
		return key, ""
	}
	return key, " (database " + db.String() + ")"
}

// KeyCell returns a stored key for a table.
func KeyCell(stored []byte) string {
	key, suffix := SplitKey(stored)
	return Coding{}.Printable(string(key)) + suffix
}
