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
	"github.com/ringfort/ringfort/internal/text/kvjson"
)

// kvctl lock describes its lock to the command in these variables. The last three are only for kvctl.
const (
	envLockKey   = "RINGFORT_LOCK_KEY"
	envLockValue = "RINGFORT_LOCK_VALUE"
	envLockToken = "RINGFORT_LOCK_TOKEN"
	envLockFlags = "RINGFORT_LOCK_FLAGS" // the flags that lead to the lock, as a URL query
	envLockChain = "RINGFORT_LOCK_CHAIN" // the acquisition IDs of all enclosing locks
	envLockOuter = "RINGFORT_LOCK_OUTER" // the key, value and flags of each lock around the innermost, as a URL query
)

// Variables returns the variables that describe a lock, as NAME=VALUE.
func Variables(env *cmdenv.Env, key string, lease *lock.Lease) []string {
	flags := url.Values{
		"database": {env.Flags.Database.String()}, "endpoints": {strings.Join(env.Flags.Endpoints, ",")}, "context": {env.Flags.Context},
		"cluster": {strings.Join(slices.Sorted(slices.Values(env.Cluster.Target.Endpoints)), ",")},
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
		envLockOuter + "=" + enclosing(env.Getenv).Encode(),
	}
}

// enclosing returns the "key", "value" and "flags" of each enclosing lock, the outermost first.
func enclosing(getenv func(string) string) url.Values {
	locks, _ := url.ParseQuery(getenv(envLockOuter)) // Fence notices missing values
	if key := getenv(envLockKey); key != "" {
		locks.Add("key", key)
		locks.Add("value", getenv(envLockValue))
		locks.Add("flags", getenv(envLockFlags))
	}
	return locks
}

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

// Fence makes the enclosing locks the last comparisons of a transaction, and returns their keys.
func Fence(env *cmdenv.Env, t *kvjson.Txn) (keys []string, _ error) {
	if slices.ContainsFunc(t.Else, func(op kvjson.Op) bool { return op.Name != "get" }) {
		return nil, exit.Usagef("use a second transaction for those writes", `--fenced: "else" may only read, because it also runs if the lock is lost`)
	}
	locks := enclosing(env.Getenv)
	if n := len(locks["key"]); len(locks["value"]) != n || len(locks["flags"]) != n {
		return nil, exit.Usagef("", "--fenced: %s is damaged", envLockOuter)
	}
	for i, key := range locks["key"] {
		if placeOf(locks["flags"][i]) != placeOf(env.Getenv(envLockFlags)) {
			return nil, exit.Usagef("give all locks the same endpoints and database, or unset "+envLockOuter+" to check only the innermost lock",
				"--fenced cannot check the outer lock %q, because it has other endpoints or another database", key)
		}
		guard, err := kvjson.Compare{Key: key, Is: "=", Value: &locks["value"][i]}.Checked()
		if err != nil {
			return nil, err
		}
		t.If, t.CrossSlot, keys = append(t.If, guard), true, append(keys, key)
	}
	return keys, nil
}

// placeOf returns the cluster and the database in a lock's flags.
func placeOf(encoded string) [2]string {
	flags, _ := url.ParseQuery(encoded) // damaged ones match no others
	return [2]string{flags.Get("cluster"), flags.Get("database")}
}
