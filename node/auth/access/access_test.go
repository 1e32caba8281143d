package access

import (
	"bytes"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/text/usertoken"
)

func newGate(t testing.TB, identifies bool, table *adminv1.AccessTable) *Gate {
	t.Helper()
	g := New(Options{Identifies: identifies, Now: time.Now, Logger: slog.New(slog.DiscardHandler)})
	if table != nil {
		if newer, err := g.Offer(&peerv1.VersionedAccess{Table: table, Version: 1}); err != nil || !newer {
			t.Fatal(newer, err)
		}
	}
	return g
}

const enforce = adminv1.AccessMode_ACCESS_MODE_ENFORCE

// The compiled rules say of every key and range what the plain list of rules says.
func TestRulesMeanWhatTheySay(t *testing.T) {
	text := rapid.StringOfN(rapid.SampledFrom([]rune("ab/")), 0, 4, -1)
	last := rapid.SampledFrom([]string{"", "", "\xff", "\xff\xff"})
	rapid.Check(t, func(t *rapid.T) {
		var rules []*adminv1.AccessRule
		for range rapid.IntRange(0, 6).Draw(t, "rules") {
			rules = append(rules, &adminv1.AccessRule{
				Prefix: []byte(text.Draw(t, "prefix") + last.Draw(t, "end")), Read: rapid.Bool().Draw(t, "read"), Write: rapid.Bool().Draw(t, "write"),
			})
		}
		half := len(rules) / 2
		compiled, err := newTable(&adminv1.AccessTable{
			Users: []*adminv1.AccessUser{{Name: "u", Roles: []string{"x", "y"}}},
			Roles: []*adminv1.AccessRole{{Name: "x", Rules: rules[:half]}, {Name: "y", Rules: rules[half:]}},
		}, 1)
		if err != nil {
			t.Fatal(err)
		}
		may := compiled.users["u"]
		for range 20 {
			from, to := []byte(text.Draw(t, "from")+last.Draw(t, "end")), []byte(text.Draw(t, "to"))
			for _, right := range []Right{Read, Write} {
				var key, all bool
				for _, rule := range rules {
					if right == Read && !rule.GetRead() || right == Write && !rule.GetWrite() || !bytes.HasPrefix(from, rule.GetPrefix()) {
						continue
					}
					key = true
					// The last key of the range, or what comes close to it, has to begin so too.
					var just []byte
					if len(to) > 0 {
						just = append(append(bytes.Clone(to[:len(to)-1]), to[len(to)-1]-1), bytes.Repeat([]byte{0xff}, 8)...)
					} else {
						just = bytes.Repeat([]byte{0xff}, 8)
					}
					all = all || bytes.HasPrefix(just, rule.GetPrefix()) || bytes.Compare(just, from) < 0
				}
				if _, got := may.keys(right)[0].of(from); got != key {
					t.Fatalf("%s %q: %v, want %v by %v", right, from, got, key, rules)
				}
				if got := may.keys(right)[0].cover(from, to); bytes.Compare(from, to) < 0 && got != all || len(to) == 0 && got != all {
					t.Fatalf("%s [%q, %q): %v, want %v by %v", right, from, to, got, all, rules)
				}
			}
		}
	})
}

// What a table must not have is refused with what is wrong.
func TestTablesAreChecked(t *testing.T) {
	user := func(u *adminv1.AccessUser) *adminv1.AccessTable {
		return &adminv1.AccessTable{Users: []*adminv1.AccessUser{u}}
	}
	token := &adminv1.AccessToken{Sha256: make([]byte, 32)}
	for want, table := range map[string]*adminv1.AccessTable{
		"cannot be configured":             user(&adminv1.AccessUser{Name: "root"}),
		"role x, which does not exist":     user(&adminv1.AccessUser{Name: "u", Roles: []string{"x"}}),
		"the limit is 2":                   user(&adminv1.AccessUser{Name: "u", Tokens: []*adminv1.AccessToken{token, token, token}}),
		"a token hash is 0 bytes":          user(&adminv1.AccessUser{Name: "u", Tokens: []*adminv1.AccessToken{{}}}),
		"a name may contain only":          user(&adminv1.AccessUser{Name: "a b"}),
		"user u is defined more than once": {Users: []*adminv1.AccessUser{{Name: "u"}, {Name: "u"}}},
		"role r is defined more than once": {Roles: []*adminv1.AccessRole{{Name: "r"}, {Name: "r"}}},
		"permission 9 is not known":        {Roles: []*adminv1.AccessRole{{Name: "r", Rights: []adminv1.AccessRight{9}}}},
		"access mode 9 is not known":       {Mode: 9},
		"the limit is 1048576":             {Roles: []*adminv1.AccessRole{{Name: "r", Rules: []*adminv1.AccessRule{{Prefix: make([]byte, 1<<20)}}}}},
	} {
		if err := Validate(table); !errors.Is(err, kverr.Invalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

// A token is good for its user as long as the table has it.
func TestTokens(t *testing.T) {
	text, sum, err := usertoken.New(bytes.NewReader(bytes.Repeat([]byte{7}, 32)), "a_b")
	if err != nil {
		t.Fatal(err)
	}
	caller, is := Holder(text)
	if !is || caller.Name() != "a_b" {
		t.Fatalf("%q is not taken for a token of a_b", text)
	}
	table := func(sums ...[]byte) *adminv1.AccessTable {
		u := &adminv1.AccessUser{Name: "a_b", Roles: []string{"r"}}
		for _, sum := range sums {
			u.Tokens = append(u.Tokens, &adminv1.AccessToken{Sha256: sum})
		}
		return &adminv1.AccessTable{Mode: enforce, Users: []*adminv1.AccessUser{u},
			Roles: []*adminv1.AccessRole{{Name: "r", Rules: []*adminv1.AccessRule{{Read: true}}}}}
	}
	g := newGate(t, true, table(sum[:]))
	if err := errors.Join(g.Call(caller, Keys), g.Key(caller, Read, []byte("k"))); err != nil {
		t.Error(err)
	}
	for _, wrong := range []string{strings.Replace(text, "a_b", "root", 1), text[:len(text)-1] + "0"} {
		other, is := Holder(wrong)
		if !is {
			t.Fatal(wrong)
		}
		if err := g.Call(other, Keys); !errors.Is(err, kverr.Unauthenticated) {
			t.Errorf("%s: %v", wrong, err)
		}
	}
	for _, none := range []string{"", "rf_", "rf__x", "abc"} {
		if _, is := Holder(none); is {
			t.Errorf("%q is taken for a token", none)
		}
	}
	if _, err := g.Offer(&peerv1.VersionedAccess{Table: table(), Version: 2}); err != nil {
		t.Fatal(err)
	}
	if err := g.Key(caller, Read, []byte("k")); !errors.Is(err, kverr.Denied) { // a call that goes on
		t.Errorf("a token that was taken away: %v", err)
	}
	if err := g.Call(caller, Keys); !errors.Is(err, kverr.Unauthenticated) {
		t.Errorf("a token that was taken away, new call: %v", err)
	}
}

// Who was let in with a token is served until it is taken away, in every mode. Where nobody has to
// say who they are it makes no difference, as for new calls.
func TestATokenThatIsGoneServesNoOpenStream(t *testing.T) {
	text, sum, err := usertoken.New(bytes.NewReader(bytes.Repeat([]byte{7}, 32)), "u")
	if err != nil {
		t.Fatal(err)
	}
	table := func(mode adminv1.AccessMode, tokens ...*adminv1.AccessToken) *adminv1.AccessTable {
		return &adminv1.AccessTable{
			Mode: mode, Users: []*adminv1.AccessUser{{Name: "u", Roles: []string{"r"}, Tokens: tokens}},
			Roles: []*adminv1.AccessRole{{Name: "r", Rules: []*adminv1.AccessRule{{Read: true, Write: true}}}},
		}
	}
	for _, tc := range []struct {
		mode       adminv1.AccessMode
		identifies bool
		after      error
	}{
		{adminv1.AccessMode_ACCESS_MODE_OPEN, true, kverr.Denied},
		{adminv1.AccessMode_ACCESS_MODE_REPORT, true, kverr.Denied},
		{enforce, true, kverr.Denied},
		{adminv1.AccessMode_ACCESS_MODE_OPEN, false, nil},
		{adminv1.AccessMode_ACCESS_MODE_REPORT, false, nil},
	} {
		caller, _ := Holder(text)
		g := newGate(t, tc.identifies, table(tc.mode, &adminv1.AccessToken{Sha256: sum[:]}))
		if err := errors.Join(g.Call(caller, Keys), g.Key(caller, Write, []byte("k")), g.Range(caller, Read, 0, nil, nil)); err != nil {
			t.Errorf("%s: %v", tc.mode, err)
		}
		if _, err := g.Offer(&peerv1.VersionedAccess{Table: table(tc.mode), Version: 2}); err != nil {
			t.Fatal(err)
		}
		if err := g.Key(caller, Write, []byte("k")); !errors.Is(err, tc.after) {
			t.Errorf("%s, identifies %v: a write afterwards: %v, want %v", tc.mode, tc.identifies, err, tc.after)
		}
		if err := g.Range(caller, Read, 0, nil, nil); !errors.Is(err, tc.after) {
			t.Errorf("%s, identifies %v: a scan afterwards: %v, want %v", tc.mode, tc.identifies, err, tc.after)
		}
	}
}

// Without a table only nodes and root are served, unless nobody can be told apart.
func TestANodeWaitsForTheTable(t *testing.T) {
	g := newGate(t, true, nil)
	for _, tc := range []struct {
		who  *Caller
		want error
	}{{Node(), nil}, {User(Root), nil}, {User("u"), kverr.Unavailable}, {User(""), kverr.Unauthenticated}} {
		if err := g.Call(tc.who, View); !errors.Is(err, tc.want) {
			t.Errorf("%q: %v, want %v", tc.who.Name(), err, tc.want)
		}
	}
	if err := newGate(t, false, nil).Call(User("u"), View); err != nil {
		t.Error(err)
	}
}

// In report mode nobody is refused, and what would be is counted.
func TestReportCounts(t *testing.T) {
	g := newGate(t, false, &adminv1.AccessTable{Mode: adminv1.AccessMode_ACCESS_MODE_REPORT})
	for range 3 {
		if err := g.Key(User("u"), Write, []byte("k")); err != nil {
			t.Error(err)
		}
	}
	all := g.Refusals()
	if len(all) != 1 || all[0].GetUser() != "u" || all[0].GetRight() != "write" || all[0].GetCount() != 3 || string(all[0].GetKey()) != "k" || g.Refused() != 3 {
		t.Errorf("%v, %d in all", all, g.Refused())
	}
}

func TestMayReadAgreesWithKeyAndCountsNothing(t *testing.T) {
	for _, mode := range []adminv1.AccessMode{adminv1.AccessMode_ACCESS_MODE_OPEN, adminv1.AccessMode_ACCESS_MODE_REPORT, enforce} {
		g := newGate(t, true, &adminv1.AccessTable{
			Mode:  mode,
			Users: []*adminv1.AccessUser{{Name: "u", Roles: []string{"r"}}},
			Roles: []*adminv1.AccessRole{{Name: "r", Rules: []*adminv1.AccessRule{{Prefix: []byte("a"), Read: true}, {Prefix: []byte("b"), Write: true}}}},
		})
		for _, key := range []string{"a", "b"} {
			before := g.Refused()
			may := g.MayRead(User("u"), []byte(key))
			if g.Refused() != before {
				t.Errorf("%v, %q: the query was counted as a refusal", mode, key)
			}
			if err := g.Key(User("u"), Read, []byte(key)); may != (err == nil) {
				t.Errorf("%v, %q: MayRead says %t, but a read gets %v", mode, key, may, err)
			}
		}
	}
}

// Older tables, such as that of a replica that was away, change nothing.
func TestTablesOnlyRise(t *testing.T) {
	g := newGate(t, false, &adminv1.AccessTable{Mode: enforce})
	if newer, err := g.Offer(&peerv1.VersionedAccess{}); newer || err != nil || !g.Enforces(User("u")) {
		t.Error("an older table counts")
	}
}

func BenchmarkCheck(b *testing.B) {
	role := &adminv1.AccessRole{Name: "r"}
	for i := range 8 {
		role.Rules = append(role.Rules, &adminv1.AccessRule{Prefix: []byte(strings.Repeat("tenant/", 3) + string(rune('A'+i)) + "/"), Read: true})
	}
	text, sum, err := usertoken.New(bytes.NewReader(bytes.Repeat([]byte{7}, 32)), "u")
	if err != nil {
		b.Fatal(err)
	}
	holder, _ := Holder(text)
	key := []byte("tenant/tenant/tenant/B/invoices/2026/12/000017")
	for _, mode := range []adminv1.AccessMode{adminv1.AccessMode_ACCESS_MODE_OPEN, enforce} {
		g := newGate(b, true, &adminv1.AccessTable{
			Mode: mode, Roles: []*adminv1.AccessRole{role},
			Users: []*adminv1.AccessUser{{Name: "u", Roles: []string{"r"}, Tokens: []*adminv1.AccessToken{{Sha256: sum[:]}}}},
		})
		for _, caller := range []*Caller{User("u"), holder} {
			b.Run(mode.String()+"/"+caller.Via(), func(b *testing.B) {
				ctx := With(b.Context(), caller)
				b.ReportAllocs()
				for b.Loop() {
					if err := g.Key(From(ctx), Read, key); err != nil {
						b.Fatal(err)
					}
				}
			})
		}
	}
}

// A check costs the memory of none.
func TestACheckAllocatesNothing(t *testing.T) {
	g := newGate(t, true, &adminv1.AccessTable{
		Mode: enforce, Users: []*adminv1.AccessUser{{Name: "u", Roles: []string{"r"}}},
		Roles: []*adminv1.AccessRole{{Name: "r", Rules: []*adminv1.AccessRule{{Prefix: []byte("a/"), Read: true}}}},
	})
	ctx, key := With(t.Context(), User("u")), []byte("a/1")
	if n := testing.AllocsPerRun(100, func() {
		if err := g.Key(From(ctx), Read, key); err != nil {
			t.Error(err)
		}
	}); n > 0 {
		t.Errorf("%v allocations", n)
	}
}
