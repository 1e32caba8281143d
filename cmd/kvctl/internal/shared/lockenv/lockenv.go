package lockenv

import (
	"context"
	"fmt"
	"net/url"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/lock"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/config"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/internal/kvjson"
)

// kvctl lock describes its lock to the command in these variables. The last two are only for kvctl.
const (
	envLockKey   = "RINGFORT_LOCK_KEY"
	envLockValue = "RINGFORT_LOCK_VALUE"
	envLockToken = "RINGFORT_LOCK_TOKEN"
	envLockFlags = "RINGFORT_LOCK_FLAGS" // the flags that lead to the lock, as a URL query
	envLockChain = "RINGFORT_LOCK_CHAIN" // the acquisition IDs of all enclosing locks
)

// Variables returns the variables that describe a lock, as NAME=VALUE.
func Variables(env *cmdenv.Env, key string, lease *lock.Lease) []string {
	flags := url.Values{
		"database": {env.Flags.Database.String()}, "endpoints": {strings.Join(env.Flags.Endpoints, ",")}, "context": {env.Flags.Context},
	}
	for name, path := range map[string]string{"tls-ca": env.Flags.TLSCA, "certs": env.Flags.Certs, "token-file": env.Flags.TokenFile} {
		isPath := path != "" && (name != "tls-ca" || path != config.SystemCA)
		if absolute, err := filepath.Abs(path); isPath && err == nil {
			path = absolute // the command may change its directory
		}
		flags.Set(name, path)
	}
	value := string(lease.StoredValue())
	return []string{
		envLockKey + "=" + key,
		envLockValue + "=" + value,
		fmt.Sprint(envLockToken, "=", lease.Token()),
		envLockFlags + "=" + flags.Encode(),
		envLockChain + "=" + strings.TrimSpace(env.Getenv(envLockChain)+" "+acquisitionID(value)),
	}
}

// Key returns the key of the enclosing lock, or "".
func Key(getenv func(string) string) string { return getenv(envLockKey) }

func acquisitionID(value string) string { return value[strings.LastIndexByte(value, ' ')+1:] }

// RunsUnder reports whether the lock's holder is known to have started this process.
func RunsUnder(ctx context.Context, getenv func(string) string, c *client.Client, key string) bool {
	chain := strings.Fields(getenv(envLockChain))
	if len(chain) == 0 {
		return false
	}
	item, err := c.Get(ctx, key)
	return err == nil && slices.Contains(chain, acquisitionID(string(item.Value)))
}

// InheritFlags selects the database of the enclosing lock, and its connection flags unless cmd has
// any of its own. It must run before the settings are resolved.
func InheritFlags(env *cmdenv.Env, cmd *cobra.Command) error {
	flags, err := url.ParseQuery(env.Getenv(envLockFlags))
	db := flags.Get("database")
	switch {
	case err != nil || db == "" || env.Getenv(envLockKey) == "":
		return exit.Usagef("run it as part of the command of kvctl lock", "--fenced: the environment describes no lock")
	case env.Flags.Database.Given && env.Flags.Database.String() != db:
		return exit.Usagef("keep the lock in the same database as its data", "--fenced: the lock is in database %s, not %s", db, env.Flags.Database.String())
	}
	names := []string{"endpoints", "context", "tls-ca", "certs", "token-file"}
	if slices.ContainsFunc(names, cmd.Flags().Changed) {
		names = nil
	}
	for _, name := range append(names, "database") {
		if value := flags.Get(name); value != "" {
			if err := cmd.Flags().Set(name, value); err != nil {
				return exit.Usagef("", "%s: %w", envLockFlags, err)
			}
		}
	}
	return nil
}

// Fence makes the enclosing lock the last comparison of a transaction.
func Fence(getenv func(string) string, t *kvjson.Txn) error {
	if slices.ContainsFunc(t.Else, func(op kvjson.Op) bool { return op.Name != "get" }) {
		return exit.Usagef("use a second transaction for those writes", `--fenced: "else" may only read, because it also runs if the lock is lost`)
	}
	value := getenv(envLockValue)
	guard, err := kvjson.Compare{Key: getenv(envLockKey), Is: "=", Value: &value}.Checked()
	t.If, t.CrossSlot = append(t.If, guard), true
	return err
}
