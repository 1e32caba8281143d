package cli

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/lock"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/config"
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

var errOwnLock = errors.New("an enclosing kvctl lock holds it, so the wait would never end")

func lockEnvironment(env *Env, key string, lease *lock.Lease) []string {
	flags := url.Values{
		"database": {env.flags.database.String()}, "endpoints": {strings.Join(env.flags.endpoints, ",")}, "context": {env.flags.context},
	}
	for name, path := range map[string]string{"tls-ca": env.flags.tlsCA, "certs": env.flags.certs, "token-file": env.flags.tokenFile} {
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
		envLockChain + "=" + strings.TrimSpace(env.getenv(envLockChain)+" "+acquisitionID(value)),
	}
}

// lockKey returns the key of the enclosing lock, or "".
func lockKey(getenv func(string) string) string { return getenv(envLockKey) }

func acquisitionID(value string) string { return value[strings.LastIndexByte(value, ' ')+1:] }

// runsUnderLock reports whether the lock's holder is known to have started this process.
func runsUnderLock(ctx context.Context, getenv func(string) string, c *client.Client, key string) bool {
	chain := strings.Fields(getenv(envLockChain))
	if len(chain) == 0 {
		return false
	}
	item, err := c.Get(ctx, key)
	return err == nil && slices.Contains(chain, acquisitionID(string(item.Value)))
}

// inheritLockFlags selects the database of the enclosing lock, and its connection flags unless cmd has
// any of its own. It must run before the settings are resolved.
func inheritLockFlags(env *Env, cmd *cobra.Command) error {
	flags, err := url.ParseQuery(env.getenv(envLockFlags))
	db := flags.Get("database")
	switch {
	case err != nil || db == "" || env.getenv(envLockKey) == "":
		return usageErrorf("run it as part of the command of kvctl lock", "--fenced: the environment describes no lock")
	case env.flags.database.given && env.flags.database.String() != db:
		return usageErrorf("keep the lock in the same database as its data", "--fenced: the lock is in database %s, not %s", db, env.flags.database.String())
	}
	names := []string{"endpoints", "context", "tls-ca", "certs", "token-file"}
	if slices.ContainsFunc(names, cmd.Flags().Changed) {
		names = nil
	}
	for _, name := range append(names, "database") {
		if value := flags.Get(name); value != "" {
			if err := cmd.Flags().Set(name, value); err != nil {
				return usageErrorf("", "%s: %w", envLockFlags, err)
			}
		}
	}
	return nil
}

// fence makes the enclosing lock the last comparison of a transaction.
func fence(getenv func(string) string, t *kvjson.Txn) error {
	if slices.ContainsFunc(t.Else, func(op kvjson.Op) bool { return op.Name != "get" }) {
		return usageErrorf("use a second transaction for those writes", `--fenced: "else" may only read, because it also runs if the lock is lost`)
	}
	value := getenv(envLockValue)
	guard, err := kvjson.Compare{Key: getenv(envLockKey), Is: "=", Value: &value}.Checked()
	t.If, t.CrossSlot = append(t.If, guard), true
	return err
}
