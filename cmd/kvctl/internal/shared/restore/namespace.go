package restore

import (
	"cmp"
	"context"
	"fmt"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/shardmap"
)

// runNamespace is Run for --namespace, which selects one stored key.
func runNamespace(ctx context.Context, env *cmdenv.Env, f Flags) error {
	only, err := f.namespaceSelection()
	if err != nil {
		return err
	}
	source, err := f.open(ctx, env)
	if err != nil {
		return err
	}
	done, err := restoreLive(ctx, env, source, only, f)
	if err != nil {
		return err
	}
	if done.Records+done.Existing == 0 {
		return &exit.Error{Code: exit.NotFound, Err: fmt.Errorf("%s has no namespace %s", source, f.namespace),
			Hint: "choose a state from before it was removed with --at or --id"}
	}
	if done.Records > done.Incomplete {
		env.Out.Note("restored namespace %s; its revision rises, and its watchers have to list again", f.targetNamespace())
	}
	return printSummary(env.Out, source, restoreResult{Restored: done})
}

func (f Flags) targetNamespace() string { return cmp.Or(f.intoNamespace, f.namespace) }

func (f Flags) namespaceSelection() (only restores.Selection, _ error) {
	if f.namespace == "" {
		return only, exit.Usagef("", "--into-namespace needs --namespace")
	}
	if err := cmp.Or(database.CheckNamespace(f.namespace), database.CheckNamespace(f.targetNamespace())); err != nil {
		return only, exit.Usagef("", "%w", err)
	}
	key := database.NamespaceKey(f.namespace)
	slot := shardmap.SlotOf(key)
	only = restores.Selection{Database: new(database.Namespaces), Prefix: database.Key(key), Slots: shardmap.Arc{From: slot, To: slot + 1}}
	if f.targetNamespace() != f.namespace {
		only.Into = &restores.Destination{Database: database.Namespaces, Prefix: database.Key(database.NamespaceKey(f.intoNamespace))}
	}
	return only, nil
}

// checkNamespaceAbsent is checkDestination for a namespace.
func checkNamespaceAbsent(ctx context.Context, env *cmdenv.Env, f Flags) error {
	if f.overwrite || f.ifAbsent {
		return nil
	}
	key := client.Prefix(string(database.NamespaceKey(f.targetNamespace())))
	return env.WithDatabase(ctx, database.All, func(c *client.Client) error {
		for _, err := range c.Scan(ctx, key, client.Piecewise(), client.KeysOnly(), client.AnyType()) {
			if err != nil {
				return fmt.Errorf("nothing was written: check the destination: %w", err)
			}
			return &exit.Error{Code: exit.Conflict, Err: fmt.Errorf("namespace %s exists", f.targetNamespace()),
				Hint: "add --overwrite to replace it, or choose another name with --into-namespace; --if-absent completes an interrupted restore"}
		}
		return nil
	})
}
