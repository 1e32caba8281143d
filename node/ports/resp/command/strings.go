package command

import (
	"slices"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
)

func get(_ *Env, args [][]byte) Plan { return single(Get(args[1]), valueReply) }

func mget(_ *Env, args [][]byte) Plan {
	return perKey(args[1:], Load, func(answers []*kvv1.Answer) protocol.Value {
		values := make([]protocol.Value, len(answers))
		for i, a := range answers {
			values[i] = bulkOrNull(a.Found && a.Collection == nil, a.Value)
		}
		return protocol.Array(values...)
	})
}

func strlen(_ *Env, args [][]byte) Plan {
	return reading(args[1], func(value []byte) protocol.Value { return protocol.Int(len(value)) })
}

func getRange(_ *Env, args [][]byte) Plan {
	first, validFirst := protocol.ParseInt(args[2])
	last, validLast := protocol.ParseInt(args[3])
	if !validFirst || !validLast {
		return result(ErrNotInteger)
	}
	return reading(args[1], func(value []byte) protocol.Value {
		from, to := clamp(first, last, int64(len(value)))
		if reversedFromEnd(first, last) {
			to = from
		}
		return protocol.Bulk(value[from:to])
	})
}

// clamp converts inclusive positions, where negative ones count from the end, to a half-open range.
func clamp(first, last, length int64) (from, to int64) {
	if first < 0 {
		first = max(length+first, 0)
	}
	if last < 0 {
		last = max(length+last, 0)
	}
	to = min(last, length-1) + 1
	return min(first, to), to
}

// reversedFromEnd reports a range that is empty even if clamp moves both ends to the first position.
func reversedFromEnd(first, last int64) bool { return first < 0 && last < 0 && first > last }

// setOptions are those of SET and GETEX.
type setOptions struct {
	condition kvv1.Condition
	get       bool
	expiry    string // the keyword, or empty
	time      []byte
}

var timeUnits = map[string]timeUnit{"ex": inSeconds, "px": inMillis, "exat": atSeconds, "pxat": atMillis}

// parseSetOptions accepts the expiry options and the given keywords.
func parseSetOptions(args [][]byte, keywords ...string) (o setOptions, valid bool) {
	for i := 0; i < len(args); i++ {
		word := lower(args[i])
		_, timed := timeUnits[word]
		switch {
		case !timed && !slices.Contains(keywords, word):
			return o, false
		case word == "get":
			o.get = true
		case word == "nx" && o.condition != ifPresent:
			o.condition = ifAbsent
		case word == "xx" && o.condition != ifAbsent:
			o.condition = ifPresent
		case word == "nx" || word == "xx" || o.expiry != "" && o.expiry != word || timed && i+1 == len(args):
			return o, false
		case timed:
			i++
			o.expiry, o.time = word, args[i]
		default:
			o.expiry = word
		}
	}
	return o, true
}

func (o *setOptions) parseExpiry(env *Env, name []byte) (expiry, protocol.Value) {
	if unit, timed := timeUnits[o.expiry]; timed {
		return env.positiveExpiry(o.time, unit, name)
	}
	if o.expiry == "keepttl" {
		return expiry{mode: kvv1.Expiry_EXPIRY_KEEP}, protocol.Null
	}
	return expiry{}, protocol.Null
}

func set(env *Env, args [][]byte) Plan {
	o, valid := parseSetOptions(args[3:], "nx", "xx", "get", "keepttl")
	if !valid {
		return result(ErrSyntax)
	}
	e, problem := o.parseExpiry(env, args[0])
	if problem.IsError() {
		return result(problem)
	}
	op := e.put(args[1], args[2])
	op.Condition = o.condition
	switch {
	case o.get && o.condition == ifAbsent: // a condition that fails does not return the value
		return onStrings(args[1:2], func(v *View) protocol.Value {
			old := v.do(Get(op.Key))
			v.do(op)
			return valueReply(old)
		})
	case o.get:
		op.WantPrevious = true
		return single(op, previousReply)
	}
	return single(op, setReply)
}

func setReply(a *kvv1.Answer) protocol.Value {
	if a.Error != nil {
		return protocol.Null
	}
	return protocol.OK
}

func setNX(_ *Env, args [][]byte) Plan {
	return single(&kvv1.Operation{Kind: kindPut, Key: args[1], Value: args[2], Condition: ifAbsent}, appliedReply)
}

func setWithTTL(unit timeUnit) compiler {
	return func(env *Env, args [][]byte) Plan {
		e, problem := env.positiveExpiry(args[2], unit, args[0])
		if problem.IsError() {
			return result(problem)
		}
		return single(e.put(args[1], args[3]), setReply)
	}
}

func getSet(_ *Env, args [][]byte) Plan {
	return single(&kvv1.Operation{Kind: kindPut, Key: args[1], Value: args[2], WantPrevious: true}, previousReply)
}

func getDel(_ *Env, args [][]byte) Plan {
	op := Remove(args[1])
	op.WantPrevious = true
	return single(op, previousReply)
}

func getEx(env *Env, args [][]byte) Plan {
	key := args[1]
	o, valid := parseSetOptions(args[2:], "persist")
	switch {
	case !valid:
		return result(ErrSyntax)
	case o.expiry == "":
		return single(Get(key), valueReply)
	case o.expiry == "persist":
		return onStrings(args[1:2], func(v *View) protocol.Value {
			v.persist(key)
			return valueReply(v.do(Get(key)))
		})
	}
	e, problem := o.parseExpiry(env, args[0])
	if problem.IsError() {
		return ifExists(key, problem, protocol.Null)
	}
	txn := &kvv1.Txn{Then: []*kvv1.Leaf{leafOf(Get(key)), leafOf(e.change(key))}}
	return single(transaction(txn), func(a *kvv1.Answer) protocol.Value {
		if a.DetailDropped {
			return errResultLost
		}
		return valueReply(LeafAnswers(txn, a)[0])
	})
}

// ifExists is a plan for the commands that check their arguments only if the key exists.
func ifExists(key []byte, then, otherwise protocol.Value) Plan {
	return single(Probe(key), func(a *kvv1.Answer) protocol.Value {
		if a.Collection != nil {
			return ErrWrongType
		}
		if a.Found {
			return then
		}
		return otherwise
	})
}

func mset(onlyNew bool) compiler {
	return func(_ *Env, args [][]byte) Plan {
		if len(args)%2 == 0 {
			return result(WrongArity(lower(args[0])))
		}
		txn := &kvv1.Txn{}
		for pair := range slices.Chunk(args[1:], 2) {
			txn.Then = append(txn.Then, &kvv1.Leaf{Kind: kindPut, Key: pair[0], Value: pair[1]})
			if onlyNew {
				txn.Compares = append(txn.Compares, &kvv1.Compare{Kind: kvv1.CompareKind_COMPARE_KIND_ABSENT, Key: pair[0]})
			}
		}
		if !onlyNew {
			return single(transaction(txn), setReply)
		}
		return single(transaction(txn), func(a *kvv1.Answer) protocol.Value { return protocol.Bool(!a.Otherwise) })
	}
}

func appendValue(env *Env, args [][]byte) Plan {
	return onStrings(args[1:2], func(v *View) protocol.Value {
		old := v.read(args[1]).value
		if len(old)+len(args[2]) > env.MaxValueBytes() {
			return env.errTooLong()
		}
		v.update(args[1], slices.Concat(old, args[2]))
		return protocol.Int(len(old) + len(args[2]))
	})
}

func setRange(env *Env, args [][]byte) Plan {
	key, patch := args[1], args[3]
	offset, valid := protocol.ParseInt(args[2])
	switch {
	case !valid:
		return result(ErrNotInteger)
	case offset < 0:
		return result(protocol.Errorf("ERR offset is out of range"))
	case len(patch) == 0:
		return strlen(env, args)
	case offset > int64(env.MaxValueBytes()-len(patch)):
		return result(env.errTooLong())
	}
	return onStrings(args[1:2], func(v *View) protocol.Value {
		value := extended(v.read(key).value, int(offset)+len(patch))
		copy(value[offset:], patch)
		v.update(key, value)
		return protocol.Int(len(value))
	})
}

// extended returns a copy of value that is padded with zeros to at least length bytes.
func extended(value []byte, length int) []byte {
	copied := make([]byte, max(len(value), length))
	copy(copied, value)
	return copied
}

// lower returns a keyword in lower case. Only ASCII letters are folded.
func lower(word []byte) string {
	b := []byte(string(word[:min(len(word), 32)])) // no keyword is that long
	for i, c := range b {
		if 'A' <= c && c <= 'Z' {
			b[i] += 'a' - 'A'
		}
	}
	return string(b)
}
