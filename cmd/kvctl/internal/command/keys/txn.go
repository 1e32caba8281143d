package keys

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/lockenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/textinput"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/textfile"
	"github.com/ringfort/ringfort/internal/text/kvjson"
)

func txnCommand(env *cmdenv.Env) *cobra.Command {
	var f output.Coding
	var encoding string
	var crossSlot, fenced bool
	cmd := &cobra.Command{
		Use:        "txn [FILE|-]",
		SuggestFor: []string{"multi", "transaction", "batch", "transact"},
		Short:      "Run a conditional transaction",
		Long: `Read a transaction from a file or standard input and apply it atomically and exactly once. If all
comparisons in "if" are true, the "then" operations are applied; otherwise the "else" operations
are.

By default all keys must be in the same slot. Keys that share a hash tag always are, such as
{user17}/name and {user17}/mail. --cross-slot, or "cross_slot": true in the JSON format, allows keys
in any slots. The transaction is still atomic, but it locks its keys and takes longer.

Under kvctl lock, --fenced adds a last comparison, which is true only while that lock is held. It
implies --cross-slot and the lock's --database. It also uses the connection flags of kvctl lock,
unless you give any. "else" may then only read. Nested locks each add a comparison, and must have
the same endpoints and database.

The input is text or JSON, in UTF-8 or in UTF-16 with a byte order mark. Use --encoding for other
encodings.

The text format has one comparison or operation per line, and # starts a comment. Quote words that
contain spaces or unprintable bytes as Go strings ("a b\x00") or with single quotes.

  if:
    version KEY = N          also != < >; a key that does not exist has version 0
    value KEY = VALUE        also != < >; compared bytewise
    absent KEY
    present KEY
    empty PREFIX             no key starts with PREFIX
    unchanged PREFIX TOKEN   none has changed since kvctl scan --report printed TOKEN
  then:
    put KEY VALUE [--ttl D | --keep-ttl] [--prev]
    del KEY [--prev]
    add KEY N
    get KEY
    expire KEY D
    persist KEY
  else:
    …

In place of PREFIX, --from KEY --to KEY selects a range; "" is no bound. Range comparisons require
--cross-slot unless they have the hash tag of the keys. They are evaluated after the comparisons of
keys. Exit code 14 means that TOKEN is too old and nothing was applied.

"then:" may be omitted if it is the only section. --hex and --base64 apply to keys and values in the
text format and in the output. The JSON format has the same structure, with key_base64 and
value_base64 (or key_hex and value_hex) for binary data:

  {"if":   [{"key": "{a}/lock", "absent": true},
            {"key": "{a}/n", "version": 17},
            {"key": "{a}/state", "is": "!=", "value": "closed"},
            {"prefix": "{a}/jobs/", "empty": true},
            {"from": "{a}/1", "to": "{a}/5", "unchanged": "TOKEN"}],
   "then": [{"op": "put", "key": "{a}/lock", "value": "me", "ttl": "30s"},
            {"op": "add", "key": "{a}/n", "by": 1}],
   "else": [{"op": "get", "key": "{a}/lock"}]}

The command prints a tab-separated line for each applied operation: its name, the key and the
result, which is OK, a number, a value or (none). -o json prints succeeded, version, results and, if
a comparison failed, failed_compare: the position of the first one that failed, starting at 1.
With --cross-slot or a range, each write has its own version in results. With a range or keys in
several slots, there is no common version, and version is 0.

Exit code 13 means that a comparison failed and "else" was applied; the error says which comparison.`,
		Example: `  kvctl txn <<'END'
  if:
    version {acc}/a = 17
  then:
    add {acc}/a -100
    add {acc}/b 100
  else:
    get {acc}/a
  END
  printf 'put {u1}/name Ada\nput {u1}/mail ada@example.org\n' | kvctl txn
  printf 'add account/ada -100\nadd account/bob 100\n' | kvctl txn --cross-slot
  kvctl txn move.json -o json`,
		Args:              cmdline.AtMostOne("FILE"),
		ValidArgsFunction: cmdline.CompleteFiles,
		Annotations:       map[string]string{cmdline.Outputs: "table json ndjson"},
		PersistentPreRunE: func(cmd *cobra.Command, args []string) error {
			if fenced {
				if err := lockenv.InheritFlags(env, cmd); err != nil {
					return err
				}
			}
			return env.Prepare(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			t, err := readTxn(cmd.Context(), env, f, append(args, "-")[0], encoding)
			var locks []string
			if err == nil && fenced {
				locks, err = lockenv.Fence(env, &t)
			}
			if err != nil {
				return err
			}
			t.CrossSlot = t.CrossSlot || crossSlot
			return env.WithClient(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				return commit(ctx, env, c, f, t, locks)
			})
		},
	}
	f.Register(cmd)
	cmd.Flags().BoolVar(&crossSlot, "cross-slot", false, "allow keys in different slots")
	cmd.Flags().BoolVar(&fenced, "fenced", false, "write only while the enclosing kvctl lock holds its lock")
	textinput.RegisterEncoding(cmd, &encoding)
	return cmd
}

func readTxn(ctx context.Context, env *cmdenv.Env, c output.Coding, name, encoding string) (t kvjson.Txn, err error) {
	input, err := textinput.Open(ctx, env, "the transaction (see kvctl txn --help)", name, encoding)
	if err != nil {
		return t, err
	}
	defer input.Close()
	text, err := io.ReadAll(io.LimitReader(input, maxStdin+1))
	if err == nil && input.Decoded {
		err = textfile.CheckDecoded(text)
	}
	switch {
	case err != nil:
		return t, textinput.UsageError(fmt.Errorf("read %s: %w", input.Name, err), "")
	case len(text) > maxStdin:
		return t, exit.Usagef("", "%s is larger than %d MiB", input.Name, maxStdin>>20)
	}
	if _, err := c.Decode("", ""); err != nil {
		return t, err
	}
	if bytes.HasPrefix(bytes.TrimSpace(text), []byte("{")) {
		t, err = parseTxnJSON(text)
	} else {
		t, err = parseTxnText(c, string(text))
	}
	if err == nil && len(t.Then)+len(t.Else) == 0 {
		err = fmt.Errorf("the transaction has no operations")
	}
	const forms = "kvctl txn --help describes the text and JSON formats"
	switch {
	case err == nil:
		return t, nil
	case textinput.IsInputError(err):
		return t, textinput.UsageError(fmt.Errorf("%s: %w", input.Name, err), forms)
	}
	return t, exit.Usagef(forms, "%s: %w", input.Name, err)
}

func commit(ctx context.Context, env *cmdenv.Env, c *client.Client, f output.Coding, t kvjson.Txn, locks []string) error {
	compares, err := clientCompares(t.If)
	if err != nil {
		return err
	}
	session := client.NewSession()
	opts := []client.WriteOption{client.WithSession(session)}
	if t.CrossSlot {
		opts = append(opts, client.CrossSlot())
	}
	result, err := c.Txn().If(compares...).Then(clientOps(t.Then)...).Else(clientOps(t.Else)...).Commit(ctx, opts...)
	if errors.Is(err, client.ErrCompacted) && !errors.Is(err, client.ErrInDoubt) {
		return &exit.Error{Code: exit.Compacted, Err: err, Hint: "read the range again with kvctl scan --report, and compare with the new token"}
	}
	if err != nil {
		return err
	}
	list := t.Then
	if !result.Succeeded {
		list = t.Else
	}
	if err := printTxn(env.Out, f, list, result, session); err != nil {
		return output.Applied(err)
	}
	if result.Succeeded {
		return nil
	}
	why, then := "", `"else" was applied`
	if own := len(t.If) - len(locks); result.FailedCompare > own {
		why = fmt.Sprintf("the lock %q is no longer held: ", locks[result.FailedCompare-own-1])
	} else if result.FailedCompare > 0 {
		why = fmt.Sprintf("comparison %d of %d is false: ", result.FailedCompare, len(t.If))
	}
	if len(t.Else) == 0 {
		then = "nothing was changed"
	}
	return &exit.Error{Code: exit.Condition, Err: fmt.Errorf("txn: condition failed: %s%s", why, then)}
}

func printTxn(out *output.Printer, f output.Coding, applied []kvjson.Op, r client.TxnResult, session *client.Session) error {
	if r.ResultsLost {
		out.Note("the results are unavailable: an earlier attempt applied the transaction, and the results were too large to keep for retries")
	}
	if !out.WantsJSON() {
		for i, result := range r.Results {
			if err := out.Println(strings.Join([]string{applied[i].Name, f.Printable(result.Key), resultText(f, applied[i], result)}, "\t")); err != nil {
				return err
			}
		}
		return nil
	}
	return out.JSON(txnResultJSON(f, applied, r, session.Token()))
}

func resultText(f output.Coding, op kvjson.Op, r client.OpResult) string {
	switch {
	case op.Name == "add":
		return strconv.FormatInt(r.Number, 10)
	case op.Name == "get" && r.Found:
		return valueText(f, r.Value)
	case op.Previous && r.Previous != nil:
		return valueText(f, r.Previous.Value)
	case op.Previous, op.Name != "put" && op.Name != "del" && !r.Found:
		return "(none)"
	}
	return "OK"
}

// valueText is a value where there could be a word instead: it is quoted if it is one.
func valueText(f output.Coding, value []byte) string {
	text := f.Printable(string(value))
	if text == "OK" || text == "(none)" {
		return strconv.Quote(text)
	}
	return text
}
