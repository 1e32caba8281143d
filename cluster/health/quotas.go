package health

import (
	"fmt"

	"github.com/dustin/go-humanize/english"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/prefixquota"
)

// QuotaOf returns the quota of a message, which may be invalid.
func QuotaOf(pb *adminv1.Quota) prefixquota.Quota {
	db := database.Number(min(pb.GetDatabase(), uint32(database.All)))
	return prefixquota.Quota{Scope: prefixquota.Scope{Database: db, Prefix: string(pb.GetPrefix())}, Limit: pb.GetLimitBytes(), Evict: pb.GetEvict()}
}

// QuotaMessage is the inverse of QuotaOf.
func QuotaMessage(q prefixquota.Quota) *adminv1.Quota {
	return &adminv1.Quota{Database: uint32(q.Database), Prefix: []byte(q.Prefix), LimitBytes: q.Limit, Evict: q.Evict}
}

// QuotaState describes a quota in a few words, for kvctl and the console.
func QuotaState(u *adminv1.QuotaUsage) string {
	q := QuotaOf(u.GetQuota())
	switch {
	case u.GetExceeded() && q.Evict:
		return "exceeded, nothing to evict"
	case u.GetExceeded():
		return "exceeded"
	case u.GetIncomplete():
		return "measuring"
	case u.GetNothingToEvict():
		return "nothing to evict"
	case q.Evict:
		return "evicts"
	case q.NearlyFull(u.GetUsedBytes()):
		return "nearly full"
	}
	return "ok"
}

// Eviction describes the quotas that are set to evict.
type Eviction struct {
	Quotas uint32 `json:"quotas"`
	Keys   uint64 `json:"evicted_keys"` // since the nodes started
}

func evictionOf(q *adminv1.QuotaSummary) *Eviction {
	if q.GetEvicting() == 0 {
		return nil
	}
	return &Eviction{Quotas: q.GetEvicting(), Keys: q.GetEvictedKeys()}
}

func (e *Eviction) String() string {
	return english.Plural(int(e.Keys), "key", "") + " evicted under " + english.Plural(int(e.Quotas), "quota", "")
}

// HasFullQuotas reports whether the quota of any prefix is exceeded or nearly full.
func (s *Report) HasFullQuotas() bool { return s.quotas.GetExceeded()+s.quotas.GetNearlyFull() > 0 }

func (s *Report) quotaProblems() (all []Problem) {
	count := func(n uint32) string {
		return english.Plural(int(n), "storage quota", "") + " " + english.PluralWord(int(n), "is", "are")
	}
	hint := "kvctl quota list shows the prefixes; delete keys, or raise the limit (docs/operate/quotas.md)"
	if n := s.quotas.GetNothingToEvict(); n > 0 {
		hint = count(n) + " unable to evict, because the remaining keys have no TTL, or are locks or the marks of a read-through cache; " + hint
	}
	if n := s.quotas.GetExceeded(); n > 0 {
		all = append(all, Problem{Code: QuotaExceeded, What: fmt.Sprintf("%s exceeded, so writes that add data there are refused", count(n)), Hint: hint})
	}
	if n := s.quotas.GetNearlyFull(); n > 0 {
		all = append(all, Problem{Code: QuotaNearlyFull, What: fmt.Sprintf("%s at least 90 %% full", count(n)), Hint: hint})
	}
	return all
}
