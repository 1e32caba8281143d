package lint

import (
	"regexp"
	"testing"
)

var newConnection = regexp.MustCompile(`\b(grpc|adminv1)\.(New\w*Client|Dial|DialContext)\b`)

// ownConnection finds parts of kvctl that would bypass the probe and the check of the cluster's ID.
func ownConnection(f *file) (messages []string) {
	if f.isTest() || !within(f.dir(), "cmd/kvctl") || f.dir() == "cmd/kvctl/internal/admin" {
		return nil
	}
	for _, name := range newConnection.FindAll(f.src, -1) {
		messages = append(messages, f.path+": "+string(name)+": call nodes through cmd/kvctl/internal/admin")
	}
	return messages
}

func TestCommandsOpenNoAdminConnection(t *testing.T) {
	check(t, ownConnection)
	const dials = `package a; var c, _ = grpc.NewClient(""); var s = adminv1.NewSettingsClient(c)`
	checkSnippets(t, ownConnection, []snippet{
		{"a command", "cmd/kvctl/internal/cli/a.go", dials, 2},
		{"the owner", "cmd/kvctl/internal/admin/a.go", dials, 0},
	})
}
