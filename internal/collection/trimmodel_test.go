package collection

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
)

// orderModel is a list, sorted set or stream as a plain slice. It invents commands and predicts their replies.
type orderModel struct {
	*rand.Rand
	items  []modelItem
	serial int
}

// modelItem is an element. Its number is a score or an ID.
type modelItem struct {
	number int
	text   string
}

// prediction is a command and its flattened reply.
type prediction struct{ line, want string }

func predict(want any, format string, args ...any) []prediction {
	return []prediction{{fmt.Sprintf(format, args...), fmt.Sprint(want)}}
}

func flatten(v Reply) string {
	if v.Kind == KindInt {
		return strconv.FormatInt(v.Int, 10)
	}
	var words []string
	for _, item := range v.Items {
		words = append(words, flatten(item))
	}
	return string(v.Text) + strings.Join(words, " ")
}

func (m *orderModel) deleteIf(gone func(modelItem) bool) int {
	before := len(m.items)
	m.items = slices.DeleteFunc(m.items, gone)
	return before - len(m.items)
}

// interval returns a part of [0, n) that often reaches an end.
func (m *orderModel) interval(n int) (from, to int) {
	from = m.IntN(max(n, 1)) * min(m.IntN(3), 1)
	return from, min(from+1+m.IntN(max(n, 1)), n)
}

func (m *orderModel) join(format func(modelItem) string) string {
	var words []string
	for _, it := range m.items {
		words = append(words, format(it))
	}
	return strings.Join(words, " ")
}

func (m *orderModel) nextOnList() []prediction {
	switch m.IntN(6) {
	case 0:
		from, to := m.interval(len(m.items))
		m.items = m.items[from:to]
		return predict("OK", "ltrim %d %d", from, to-1)
	case 1: // leaves gaps
		text := strconv.Itoa(m.IntN(200))
		return predict(m.deleteIf(func(it modelItem) bool { return it.text == text }), "lrem 0 %s", text)
	case 2:
		return predict(m.join(func(it modelItem) string { return it.text }), "lrange 0 -1")
	}
	side := m.IntN(2)
	words := []string{[]string{"lpush", "rpush"}[side]}
	for range 1 + m.IntN(200) {
		text := strconv.Itoa(m.IntN(200))
		m.items, words = slices.Insert(m.items, side*len(m.items), modelItem{text: text}), append(words, text)
	}
	return predict(len(m.items), "%s", strings.Join(words, " "))
}

func (m *orderModel) nextOnStream() (all []prediction) {
	add := func(options string) []prediction {
		m.serial++
		m.items = append(m.items, modelItem{number: m.serial})
		return predict(fmt.Sprint(m.serial, "-0"), "xadd %s %d f v", options, m.serial)
	}
	length, id := m.IntN(len(m.items)+1)*min(m.IntN(9), 1), max(m.serial+20-m.IntN(len(m.items)+30), 0)
	switch m.IntN(8) {
	case 0, 1:
		options := []string{fmt.Sprint("maxlen ", length), fmt.Sprint("minid ", id)}[m.IntN(2)]
		if m.IntN(2) == 0 {
			all = add(options)
		}
		n := len(m.items) - length
		if strings.HasPrefix(options, "minid") {
			n, _ = slices.BinarySearchFunc(m.items, id, func(it modelItem, id int) int { return it.number - id })
		}
		m.items = m.items[n:]
		if all == nil {
			all = predict(n, "xtrim %s", options)
		}
	case 2:
		all = predict(m.deleteIf(func(it modelItem) bool { return it.number == id }), "xdel %d", id)
	case 3:
		all = predict(m.join(func(it modelItem) string { return fmt.Sprint(it.number, "-0 f v") }), "xrange - +")
	default:
		for range m.IntN(150) {
			all = append(all, add("")...)
		}
	}
	return all
}

const modelMembers = 1500

// modelMember makes some members longer than the bounds in a head, and some longer than an order key.
func modelMember(i int) string {
	return fmt.Sprintf("%04d", i) + strings.Repeat("x", []int{maxOrderedBytes, maxBoundBytes, 0}[min(i%40, 2)])
}

func (m *orderModel) nextOnSortedSet(scores int) []prediction {
	name := modelMember(m.IntN(modelMembers))
	named := func(it modelItem) bool { return it.text == name }
	switch m.IntN(12) {
	case 0:
		from, to := m.interval(len(m.items))
		m.items = slices.Delete(m.items, from, to)
		return predict(to-from, "zremrangebyrank %d %d", from, to-1)
	case 1:
		if scores == 1 {
			from, to := m.interval(modelMembers)
			low, high := modelMember(from), modelMember(to)
			return predict(m.deleteIf(func(it modelItem) bool { return low <= it.text && it.text <= high }), "zremrangebylex [%s [%s", low, high)
		}
		from, to := m.interval(scores)
		return predict(m.deleteIf(func(it modelItem) bool { return from <= it.number && it.number < to }), "zremrangebyscore %d (%d", from, to)
	case 2:
		return predict(m.deleteIf(named), "zrem %s", name)
	case 3, 4:
		if rank := slices.IndexFunc(m.items, named); rank >= 0 {
			return append(predict(rank, "zrank %s", name), predict(m.items[rank].number, "zscore %s", name)...)
		}
		return append(predict("", "zrank %s", name), predict("", "zscore %s", name)...)
	case 5:
		return predict(m.join(func(it modelItem) string { return fmt.Sprint(it.text, " ", it.number) }), "zrange 0 -1 withscores")
	}
	before, words := len(m.items), []string{"zadd"}
	for range 1 + m.IntN(150) {
		name = modelMember(m.IntN(modelMembers))
		m.deleteIf(named)
		score := m.IntN(scores)
		m.items, words = append(m.items, modelItem{score, name}), append(words, strconv.Itoa(score), name)
	}
	slices.SortFunc(m.items, func(a, b modelItem) int { return cmp.Or(a.number-b.number, cmp.Compare(a.text, b.text)) })
	return predict(len(m.items)-before, "%s", strings.Join(words, " "))
}
