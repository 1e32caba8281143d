package audit

import (
	"maps"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
)

// Change is one difference between two access tables. Programs read it: only add fields.
type Change struct {
	Kind   string `json:"kind"` // mode, role or user
	Name   string `json:"name,omitempty"`
	Before any    `json:"before,omitempty"` // absent if it was created
	After  any    `json:"after,omitempty"`  // absent if it was deleted
}

// AccessChanges lists the mode, roles and users that differ between two tables.
func AccessChanges(before, after *adminv1.AccessTable) []Change {
	var mode []Change
	if before.GetMode() != after.GetMode() {
		mode = []Change{{Kind: "mode", Before: ModeName(before.GetMode()), After: ModeName(after.GetMode())}}
	}
	return slices.Concat(mode,
		diff("role", before.GetRoles(), after.GetRoles(), describeRole),
		diff("user", before.GetUsers(), after.GetUsers(), describeUser))
}

// ModeName returns the name that kvctl access uses for a mode.
func ModeName(mode adminv1.AccessMode) string {
	return strings.ToLower(strings.TrimPrefix(mode.String(), "ACCESS_MODE_"))
}

type entry interface {
	proto.Message
	GetName() string
}

func diff[E entry](kind string, before, after []E, describe func(E) any) (changes []Change) {
	old := make(map[string]E)
	for _, e := range before {
		old[e.GetName()] = e
	}
	for _, e := range after {
		name := e.GetName()
		if was, existed := old[name]; !existed {
			changes = append(changes, Change{Kind: kind, Name: name, After: describe(e)})
		} else if !proto.Equal(was, e) {
			changes = append(changes, Change{Kind: kind, Name: name, Before: describe(was), After: describe(e)})
		}
		delete(old, name)
	}
	for _, name := range slices.Sorted(maps.Keys(old)) {
		changes = append(changes, Change{Kind: kind, Name: name, Before: describe(old[name])})
	}
	return changes
}

// describeRole groups a role's permissions by the flags of kvctl role set.
func describeRole(role *adminv1.AccessRole) any {
	lists := make(map[string][]any)
	add := func(list string, item any) { lists[list] = append(lists[list], item) }
	for _, rule := range role.GetRules() {
		suffix, prefix := "", any(string(rule.GetPrefix()))
		if !utf8.Valid(rule.GetPrefix()) {
			suffix, prefix = "_base64", rule.GetPrefix()
		}
		if rule.GetRead() {
			add("read"+suffix, prefix)
		}
		if rule.GetWrite() {
			add("write"+suffix, prefix)
		}
	}
	for _, other := range role.GetDatabases() {
		add("databases", map[string]any{"database": other.GetDatabase(), "rules": describeRole(&adminv1.AccessRole{Rules: other.GetRules()})})
	}
	for _, right := range role.GetRights() {
		add("may", strings.ToLower(strings.TrimPrefix(right.String(), "ACCESS_RIGHT_")))
	}
	return lists
}

// describeUser identifies tokens by their creation time, as kvctl user list does.
func describeUser(user *adminv1.AccessUser) any {
	var created []string
	for _, token := range user.GetTokens() {
		created = append(created, time.UnixMicro(int64(token.GetCreatedUs())).UTC().Format(time.RFC3339Nano))
	}
	return struct {
		Roles     []string            `json:"roles,omitempty"`
		Disabled  bool                `json:"disabled,omitempty"`
		Tokens    []string            `json:"tokens,omitempty"`
		Limits    *adminv1.UserLimits `json:"limits,omitempty"`
		Namespace string              `json:"namespace,omitempty"`
	}{user.GetRoles(), user.GetDisabled(), created, user.GetLimits(), user.GetNamespace()}
}
