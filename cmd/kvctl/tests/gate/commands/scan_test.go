package commands

import (
	"bytes"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/client/kvtest"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cli"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdtest"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
)

func TestScanPagesAddUpToTheWholeScan(t *testing.T) {
	server := kvtest.NewServer(t)
	c, endpoint := server.Client(), listen(t, server)
	keys := []string{"a", "b", "b\x01", "b\tc", `"b"`, `"b\x01"`, "{t}1", "{t}2", "\xff"}
	for _, key := range keys {
		if _, err := c.Put(t.Context(), key, nil); err != nil {
			t.Fatal(err)
		}
	}
	for _, flags := range []string{"", "--reverse", "--order slot", "--order slot --reverse", "-o raw", "--hex --reverse"} {
		scan := func(more ...string) string {
			var out, errOut bytes.Buffer
			args := append(strings.Fields("scan --keys-only "+flags), "--endpoints", endpoint, "--timeout", cmdtest.LongTimeout)
			system := cli.System{Args: append(args, more...), Stdout: &out, Stderr: &errOut, Getenv: func(string) string { return "" }}
			if code := cli.Run(t.Context(), system); code != exit.OK {
				t.Errorf("scan %s %q: exit code %d: %s", flags, more, code, &errOut)
			}
			return out.String()
		}
		var paged string
		page := scan("--limit", "1")
		for range keys {
			paged += page
			page = scan("--limit", "1", "--after", strings.TrimSuffix(page, "\n"))
		}
		if whole := scan(); paged != whole || page != "" {
			t.Errorf("scan %s: the pages are %q and then %q, want %q", flags, paged, page, whole)
		}
	}
}
