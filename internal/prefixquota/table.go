package prefixquota

import (
	"encoding/base64"
	"fmt"
	"slices"
	"sort"
	"strconv"
	"strings"

	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/kverr"
)

// Setting is the name of the cluster setting that holds the table. Clients never receive it.
const Setting = "storage-quotas"

const evictSuffix = ":evict"

// None is the index that stands for no quota.
const None = -1

// Table is a set of quotas with different scopes. It is immutable, and its zero value is empty.
type Table struct {
	quotas  []Quota // by scope, so a quota precedes those that it contains
	parents []int   // the innermost other quota that contains each
}

// Full lists the quotas that refuse writes.
type Full struct {
	Exceeded    Table
	FarExceeded Table // those of them that also refuse the moves that may add a little
}

// NewTable returns the table of some quotas. It keeps and sorts the slice.
func NewTable(quotas []Quota) Table {
	slices.SortFunc(quotas, func(a, b Quota) int { return a.compare(b.Scope) })
	t := Table{quotas: quotas, parents: make([]int, len(quotas))}
	for i, q := range quotas {
		parent := i - 1
		for parent != None && !quotas[parent].contains(q.Scope) {
			parent = t.parents[parent]
		}
		t.parents[i] = parent
	}
	return t
}

// Quotas returns the quotas by database and prefix. The slice must not be modified.
func (t Table) Quotas() []Quota { return t.quotas }

// Limit returns the limit of a scope, or 0 if it has no quota.
func (t Table) Limit(s Scope) uint64 { return t.Of(s).Limit }

// Of returns the quota of a scope, or the zero value if it has none.
func (t Table) Of(s Scope) Quota {
	i, found := slices.BinarySearchFunc(t.quotas, s, Quota.compare)
	if !found {
		return Quota{}
	}
	return t.quotas[i]
}

// With returns the table with a new or changed quota.
func (t Table) With(q Quota) (Table, error) {
	if err := q.Validate(); err != nil {
		return t, err
	}
	others := t.Without(q.Scope).quotas
	if len(others) >= MaxQuotas {
		return t, kverr.New(kverr.Conflict, "the cluster has %d quotas, which is the most that it can have; remove one first", MaxQuotas)
	}
	return NewTable(append(others, q)), nil
}

// Without returns the table without the quota of a scope.
func (t Table) Without(s Scope) Table {
	return NewTable(slices.DeleteFunc(slices.Clone(t.quotas), func(q Quota) bool { return q.Scope == s }))
}

// Innermost returns the index of the quota with the longest prefix that covers a stored key, or None.
func (t Table) Innermost(stored []byte) int {
	db, key := database.Split(stored)
	after := sort.Search(len(t.quotas), func(i int) bool {
		q := &t.quotas[i]
		return q.Database > db || q.Database == db && q.Prefix > string(key)
	})
	// Every quota that covers the key also contains the last scope that does not sort after the key.
	for i := after - 1; i != None; i = t.parents[i] {
		if t.Covers(i, stored) {
			return i
		}
	}
	return None
}

// Parent returns the index of the innermost other quota that contains the one at i, or None.
func (t Table) Parent(i int) int { return t.parents[i] }

// Covers reports whether the quota at i covers a stored key.
func (t Table) Covers(i int, stored []byte) bool {
	db, key := database.Split(stored)
	q := &t.quotas[i]
	return q.Database == db && len(key) >= len(q.Prefix) && q.Prefix == string(key[:len(q.Prefix)])
}

// Encode returns the value of Setting: one word for each quota, which is database:prefix:limit with the
// prefix in base64, and ends with evictSuffix if the quota evicts. An empty table has the empty value.
func (t Table) Encode() string {
	words := make([]string, len(t.quotas))
	for i, q := range t.quotas {
		words[i] = fmt.Sprintf("%d:%s:%d", q.Database, base64.RawURLEncoding.EncodeToString([]byte(q.Prefix)), q.Limit)
		if q.Evict {
			words[i] += evictSuffix
		}
	}
	return strings.Join(words, " ")
}

// Decode is the inverse of Encode. Its errors have the kind Format.
func Decode(value string) (Table, error) {
	var quotas []Quota
	seen := make(map[Scope]bool)
	for word := range strings.FieldsSeq(value) {
		q, valid := decodeQuota(word)
		if !valid || seen[q.Scope] || len(quotas) == MaxQuotas {
			return Table{}, kverr.New(kverr.Format, "entry %d of the stored quotas is damaged, or is from a later release", len(quotas)+1)
		}
		seen[q.Scope] = true
		quotas = append(quotas, q)
	}
	return NewTable(quotas), nil
}

func decodeQuota(word string) (q Quota, valid bool) {
	word, evict := strings.CutSuffix(word, evictSuffix)
	fields := strings.Split(word, ":")
	if len(fields) != 3 {
		return q, false
	}
	db, dbErr := database.Parse(fields[0])
	prefix, prefixErr := base64.RawURLEncoding.DecodeString(fields[1])
	limit, limitErr := strconv.ParseUint(fields[2], 10, 64)
	q = Quota{Scope: Scope{db, string(prefix)}, Limit: limit, Evict: evict}
	return q, dbErr == nil && prefixErr == nil && limitErr == nil && q.Validate() == nil
}
