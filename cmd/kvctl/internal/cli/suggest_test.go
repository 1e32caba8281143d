package cli

import (
	"io"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdtest"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
)

func TestWhatExistsIsSuggested(t *testing.T) {
	for typed, want := range map[string]string{
		"set a b":                "did you mean put or settings?",
		"mget a":                 "did you mean get?",
		"exists a":               "did you mean get?",
		"delete a":               "did you mean del or delete-range?",
		"gte a":                  "did you mean get?",
		"keys":                   "did you mean scan?",
		"lock a":                 "usage: kvctl lock KEY [flags] -- COMMAND [ARG…]",
		"balance":                "did you mean kvctl cluster balance-leaders?",
		"cluster balance":        "did you mean balance-leaders?",
		"members":                "did you mean kvctl cluster nodes?",
		"nodes":                  "did you mean kvctl cluster nodes?",
		"restore":                "did you mean kvctl backup restore?",
		"shard restore":          "did you mean kvctl backup restore?",
		"load":                   "did you mean import?",
		"up":                     "did you mean kvctl local up?",
		"status":                 "did you mean kvctl cluster status or kvctl local status or kvctl node status or kvctl standby status?",
		"cluster xyzzy":          "kvctl cluster --help lists the commands",
		"get a --levle any":      "did you mean --level?",
		"del a --prefix":         "kvctl scan PREFIX reads all keys with a prefix, and kvctl delete-range PREFIX deletes them",
		"get a --endpoint h:1":   "did you mean --endpoints?",
		"get a --db 1":           "did you mean --database?",
		"--db=1 scan":            "did you mean --database?",
		"get a --ctx lab":        "did you mean --context?",
		"put a b --absent":       "did you mean --if-absent?",
		"top --token t":          "did you mean --token-file?",
		"local up --node 3":      "did you mean --nodes or --node-binary?",
		"txn --file t":           "FILE is an argument, not a flag: kvctl txn [FILE|-] [flags]",
		"import --file t":        "FILE is an argument, not a flag: kvctl import FILE|- [flags]",
		"ls --prefix a":          "PREFIX is an argument, not a flag: kvctl ls [PREFIX] [flags]",
		"put a --value b":        "VALUE is an argument, not a flag: kvctl put KEY VALUE [flags]",
		"put a --file f":         "to store a file, use kvctl put KEY - < FILE",
		"scan --file f":          "kvctl scan --help lists the flags; put -- before an argument that starts with -",
		"local down --file f":    "kvctl local down --help lists the flags; put -- before an argument that starts with -",
		"backup verify --file f": "kvctl backup verify --help lists the flags; put -- before an argument that starts with -",
		"get a --json":           "did you mean -o json?",
		"get a --xyzzy":          "kvctl get --help lists the flags; put -- before an argument that starts with -",
		"put a b -x":             "kvctl put --help lists the flags; put -- before an argument that starts with -",
		"scan --limits 3 --hexx": "did you mean --limit?",
	} {
		env := cmdtest.NewEnv(io.Discard, io.Discard, nil)
		root := rootCommand(env)
		root.SetArgs(strings.Fields(typed))
		err := root.ExecuteContext(t.Context())
		if got := env.Hint(err); exit.Code(t.Context(), err) != exit.Usage || got != want {
			t.Errorf("kvctl %s: %v\nhint: %s\nwant: %s", typed, err, got, want)
		}
	}
}
