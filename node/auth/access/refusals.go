package access

import (
	"bytes"
	"cmp"
	"slices"
	"sync"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/kverr"
)

const (
	// maxRefusals bounds the users and rights that are remembered. The one that was refused
	// longest ago goes first.
	maxRefusals = 256
	logInterval = time.Minute
)

// roleSetReplaces keeps an operator who follows a refusal's advice from revoking other permissions.
const roleSetReplaces = "that command replaces the role's permissions, so list the current ones too"

// refusals remembers what was refused, or would have been.
type refusals struct {
	mu    sync.Mutex
	total uint64
	of    map[refused]*refusal
}

type refused struct {
	user  string
	right Right
}

type refusal struct {
	count        uint64
	key          []byte
	at, loggedAt time.Time
}

// refuse notes that a caller lacks a right, and returns the refusal. In report mode there is
// none, but for a caller who is shut out.
func (g *Gate) refuse(t *table, c *Caller, right Right, key []byte) error {
	return g.refuseWith(t, c, right, key, inDatabase)
}

// refuseWith is refuse with another way to say where the key is.
func (g *Gate) refuseWith(t *table, c *Caller, right Right, key []byte, place func(key []byte) (words, flag string)) error {
	if t == nil {
		return errNoTable
	}
	enforced := g.enforces(t, c)
	if count, due := g.refusals.note(refused{c.name, right}, key, g.options.Now()); due {
		says := "a request would be denied: the user lacks permission"
		if enforced {
			says = "a request was denied: the user lacks permission"
		}
		g.options.Logger.Warn(says, "user", cmp.Or(c.name, "nobody"), "right", right, "count", count)
	}
	if !enforced {
		return nil
	}
	user := t.users[c.name]
	switch {
	case c.name == "":
		return errUnknownCaller
	case c.by(t).lapsed:
		return kverr.New(kverr.Denied, "the token of user %s is no longer valid: create a new one with kvctl user token %s", c.name, c.name)
	case c.by(t).revoked:
		return t.revocation(kverr.Denied, c)
	case user == nil:
		return kverr.New(kverr.Denied, "user %s has no permissions: assign a role with kvctl user set %s --roles ROLE", c.name, c.name)
	case user.disabled:
		return kverr.New(kverr.Denied, "user %s is disabled: enable it with kvctl user enable %s", c.name, c.name)
	case right == RootOnly:
		return kverr.New(kverr.Denied, "user %s is not permitted to do this: it requires user %s, whose certificate is in certs/%s", c.name, Root, Root)
	case right == Read || right == Write:
		where, flag := place(key)
		return kverr.New(kverr.Denied, "user %s lacks %s permission for this key or range%s: grant it with kvctl role set ROLE%s --%s PREFIX; %s",
			c.name, right, where, flag, right, roleSetReplaces)
	}
	return kverr.New(kverr.Denied, "user %s lacks the %s permission: grant it with kvctl role set ROLE --may %s; %s", c.name, right, right, roleSetReplaces)
}

// note counts a refusal, and says whether it is time to log it.
func (r *refusals) note(what refused, key []byte, now time.Time) (count uint64, due bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.total++
	seen := r.of[what]
	if seen == nil {
		if r.of == nil {
			r.of = make(map[refused]*refusal)
		}
		if len(r.of) >= maxRefusals {
			r.forgetOldest()
		}
		seen = new(refusal)
		r.of[what] = seen
	}
	seen.count++
	seen.at, seen.key = now, bytes.Clone(key)
	if due = seen.loggedAt.IsZero() || now.Sub(seen.loggedAt) >= logInterval; due {
		seen.loggedAt = now
	}
	return seen.count, due
}

func (r *refusals) forgetOldest() {
	var oldest refused
	var at time.Time
	for what, seen := range r.of {
		if at.IsZero() || seen.at.Before(at) {
			oldest, at = what, seen.at
		}
	}
	delete(r.of, oldest)
}

// Refused counts what was refused, or would have been.
func (g *Gate) Refused() uint64 {
	g.refusals.mu.Lock()
	defer g.refusals.mu.Unlock()
	return g.refusals.total
}

// Refusals are the newest refusals of each user and right, the latest first.
func (g *Gate) Refusals() (all []*adminv1.AccessRefusal) {
	g.refusals.mu.Lock()
	defer g.refusals.mu.Unlock()
	for what, seen := range g.refusals.of {
		all = append(all, &adminv1.AccessRefusal{
			User: what.user, Right: what.right.String(), Key: seen.key, Count: seen.count, LastUs: uint64(seen.at.UnixMicro()),
		})
	}
	slices.SortFunc(all, func(a, b *adminv1.AccessRefusal) int {
		return cmp.Or(cmp.Compare(b.LastUs, a.LastUs), cmp.Compare(a.User, b.User), cmp.Compare(a.Right, b.Right))
	})
	return all
}
