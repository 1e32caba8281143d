package script

import (
	"fmt"
	"strings"

	lua "github.com/yuin/gopher-lua"

	"github.com/ringfort/ringfort/node/ports/resp/protocol"
)

func (m *machine) newString(b []byte) lua.LValue {
	m.alloc(len(b) + valueSize)
	return lua.LString(b)
}

func (m *machine) newBytes(s string) []byte {
	m.alloc(len(s) + 2*valueSize)
	return []byte(s)
}

func (m *machine) stringList(list [][]byte) *lua.LTable {
	t := m.newTable(len(list))
	for i, b := range list {
		m.rawSet(t, lua.LNumber(i+1), m.newString(b))
	}
	return t
}

// tagged returns a table such as {ok = "OK"}.
func (m *machine) tagged(tag string, v lua.LValue) *lua.LTable {
	t := m.newTable(0)
	m.rawSet(t, lua.LString(tag), v)
	return t
}

// fromReply converts the reply of a command as a RESP2 client would see it.
func (m *machine) fromReply(v protocol.Value) lua.LValue {
	switch v.Kind {
	case protocol.KindStatus:
		return m.tagged("ok", m.newString(v.Text))
	case protocol.KindError:
		return m.tagged("err", m.newString(v.Text))
	case protocol.KindInt:
		return lua.LNumber(v.Int)
	case protocol.KindBulk, protocol.KindVerbatim, protocol.KindDouble:
		return m.newString(v.Text)
	case protocol.KindArray, protocol.KindSet, protocol.KindMap, protocol.KindPairs:
		t := m.newTable(v.Len())
		for i, item := range v.All() {
			m.rawSet(t, lua.LNumber(i+1), m.fromReply(item))
		}
		return t
	case protocol.KindNestedMap, protocol.KindNestedPairs:
		t, first := m.newTable(v.Len()/2), protocol.Null
		for i, item := range v.All() {
			if i%2 == 0 {
				first = item
			} else {
				m.rawSet(t, lua.LNumber(i/2+1), m.fromReply(protocol.Array(first, item)))
			}
		}
		return t
	}
	return lua.LFalse
}

// toReply converts the result of a script. A value is charged each time it occurs, so tables that are
// shared many times over exhaust the memory limit, and cycles exceed the depth.
func (m *machine) toReply(v lua.LValue, depth int) protocol.Value {
	m.step(1)
	switch v := v.(type) {
	case lua.LString:
		if len(v) >= longResult {
			m.excess = min(m.excess+len(v), maxResultExcess)
		}
		return protocol.Bulk(m.newBytes(string(v)))
	case lua.LNumber:
		return protocol.Int(toInt64(float64(v)))
	case lua.LBool:
		if v {
			return protocol.Int(1)
		}
	case *lua.LTable:
		if depth == maxReplyDepth {
			m.exceed(StackLimit)
		}
		return m.tableToReply(v, depth+1)
	}
	return protocol.Null
}

func (m *machine) tableToReply(t *lua.LTable, depth int) protocol.Value {
	if s, ok := t.RawGetString("err").(lua.LString); ok {
		m.alloc(min(len(s), maxErrorBytes))
		return protocol.Value{Kind: protocol.KindError, Text: replyLine(string(s), maxErrorBytes)}
	}
	if s, ok := t.RawGetString("ok").(lua.LString); ok {
		m.alloc(len(s))
		return protocol.Value{Kind: protocol.KindStatus, Text: replyLine(string(s), len(s))}
	}
	if n, ok := t.RawGetString("double").(lua.LNumber); ok {
		return m.toReply(lua.LString(formatNumber(float64(n), commandDigits)), depth)
	}

	var items []protocol.Value
	add := func(v lua.LValue) {
		if len(items) == cap(items) {
			size := max(2*len(items), 4)
			m.alloc(size * replySize)
			items = append(make([]protocol.Value, 0, size), items...)
		}
		items = append(items, m.toReply(v, depth))
	}
	if fields, ok := t.RawGetString("map").(*lua.LTable); ok {
		for key, value := range entries(fields) {
			add(key)
			add(value)
		}
		return protocol.Map(items...)
	}
	if members, ok := t.RawGetString("set").(*lua.LTable); ok {
		for member := range entries(members) {
			add(member)
		}
		return protocol.Set(items...)
	}
	for i := 1; element(t, i) != lua.LNil; i++ {
		add(element(t, i))
	}
	return protocol.Array(items...)
}

// errorReply converts an error that the script has not caught.
func (m *machine) errorReply(thrown lua.LValue, s *Script) protocol.Value {
	code, message := "ERR ", "unknown error"
	if t, ok := thrown.(*lua.LTable); !ok {
		message = m.describe(thrown)
	} else if text, ok := m.toString(t.RawGetString("err")); ok {
		code, message = "", text
	}
	text := append([]byte(code), replyLine(message, maxErrorBytes)...)
	text = fmt.Appendf(text, " script: %s, on @%s:%d.", s.sha, chunkName, max(m.errorLine, 1))
	return protocol.Value{Kind: protocol.KindError, Text: text}
}

// replyLine makes s fit for a status or an error, which must be one line. Like Redis, it ends the
// text at a zero byte.
func replyLine(s string, limit int) []byte {
	s, _, _ = strings.Cut(s[:min(len(s), limit)], "\x00")
	line := []byte(s)
	for i, c := range line {
		if c == '\r' || c == '\n' {
			line[i] = ' '
		}
	}
	return line
}
