package differential

import (
	"os"
	"slices"
	"strings"
)

// checkMissingCommands fails if Ringfort lacks a command of Redis, and neither its reply nor the manual
// says so. For a command that writes, only the reply will do: phpredis hides an error with the code ERR.
func (r *run) checkMissingCommands() {
	page, err := os.ReadFile(collectionsManual)
	if err != nil {
		r.t.Fatal(err)
	}
	_, listed, _ := strings.Cut(string(page), "### Unsupported commands")
	listed, _, _ = strings.Cut(listed, "\n#")
	listed = strings.Join(strings.Fields(listed), " ")

	servers := r.open(2).first
	ask := func(c *conn, args ...string) reply {
		got, err := c.do(args...)
		if err != nil {
			r.t.Fatalf("%v: %v", args, err)
		}
		return got
	}
	supported := append(ask(servers.ringfort, "COMMAND", "LIST").texts(), "memory|usage") // It is listed as "memory".
	for _, name := range ask(servers.redis, "COMMAND", "LIST").texts() {
		// A subcommand is covered by its container if that is missing too. The manual sums up those of CLUSTER.
		container, _, isSubcommand := strings.Cut(name, "|")
		if slices.Contains(supported, name) || isSubcommand && (container == "cluster" || !slices.Contains(supported, container)) {
			continue
		}
		args := strings.Split(strings.ToUpper(name), "|")
		switch got := ask(servers.ringfort, args...); {
		case strings.HasPrefix(got.text, "UNSUPPORTED"):
		case slices.Contains(ask(servers.redis, "COMMAND", "INFO", name).items[0].items[2].texts(), "write"):
			r.t.Errorf("%s writes, but is answered with %v", name, got)
		case !strings.Contains(listed, "`"+strings.Join(args, " ")+"`"):
			r.t.Errorf("%s does not list %s as not supported", collectionsManual, name)
		}
	}
}
