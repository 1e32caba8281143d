package state

import (
	"bytes"
	"fmt"
	"testing"
)

func TestCG2_NoRecordOfAGroupStaysBehind(t *testing.T) {
	command := func(line string) Op { return commandOn(string(listKey), line) }
	for name, tc := range map[string]struct {
		ops  []Op
		want int // the head and the owner are two
	}{
		"the consumer":             {[]Op{command("xgroup|delconsumer g a")}, 3},
		"the group":                {[]Op{command("xgroup|destroy g")}, 2},
		"both":                     {[]Op{command("xgroup|delconsumer g a"), command("xgroup|destroy g")}, 2},
		"the stream with no entry": {[]Op{{Kind: OpDelete, Key: listKey, Condition: IfPresent}}, 0},
	} {
		l := newListShard(t)
		ops := []Op{command("xgroup|create g 0 mkstream")}
		for i := range 300 {
			ops = append(ops, command(fmt.Sprintf("xadd %d f v", i+1)))
		}
		readNew := onList("xreadgroup", []byte("g"), []byte("a"), bytes.Repeat([]byte{0xff}, 16), []byte("0"), nil)
		l.underRules5(append(ops, readNew, command("xtrim maxlen 0"))...)
		before := len(l.records())
		l.underRules5(tc.ops...)
		if markers := l.m.Garbage(); len(markers) > 0 {
			l.reclaimAll(markers[0])
		}
		if after := len(l.records()); before < 600 || after != tc.want {
			t.Errorf("deleting %s leaves %d of %d records, want %d", name, after, before, tc.want)
		}
	}
}
