package clients

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/ringfort/ringfort/internal/certs"
	"github.com/ringfort/ringfort/tests/redis/internal/testbed"
)

func TestGoRedis(t *testing.T) {
	survive(t, func(to target) workload { return commands(newGoRedis(t, to, redis.UniversalOptions{}), to) })
}

func TestGoRedisWithOneShardAndReplicaReads(t *testing.T) {
	surviveWithOneShard(t, func(to target) workload {
		return commands(newGoRedis(t, to, redis.UniversalOptions{ReadOnly: true}), to)
	})
}

func TestGoRedisWithTLSAndToken(t *testing.T) {
	c := testbed.StartRingfort(t, true)
	config, token := newUser(t, c, "--read-all", "--write", "plain:", "--write", "cluster:")
	_, plain := targets(c)
	for password, want := range map[string]string{"": "NOAUTH", token + "x": "WRONGPASS", token: "NOPERM"} {
		client := newGoRedis(t, plain, redis.UniversalOptions{TLSConfig: config, Password: password})
		if err := client.Set(t.Context(), "forbidden", "v", 0).Err(); !redis.HasErrorPrefix(err, want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
	surviveOn(t, c, func(to target) workload {
		return commands(newGoRedis(t, to, redis.UniversalOptions{TLSConfig: config, Password: token}), to)
	})
}

// newUser creates a user with the permissions, and returns what it needs to connect.
func newUser(t *testing.T, c *testbed.Cluster, permissions ...string) (*tls.Config, string) {
	c.Must(0, append([]string{"role", "set", "application"}, permissions...)...)
	c.Must(0, "user", "set", "application", "--roles", "application")
	token := strings.TrimSpace(c.Must(0, "user", "token", "application").Stdout)
	authority, err := os.ReadFile(filepath.Join(c.Certs(), certs.AuthorityFile))
	if err != nil {
		t.Fatal(err)
	}
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM(authority)
	return config, token
}

type goRedis struct{ redis.UniversalClient }

func newGoRedis(t *testing.T, to target, options redis.UniversalOptions) goRedis {
	options.Addrs, options.IsClusterMode = to.addresses, to.cluster
	c := redis.NewUniversalClient(&options)
	t.Cleanup(func() { _ = c.Close() })
	return goRedis{c}
}

func (c command) arguments() (args []any) {
	for _, arg := range c {
		args = append(args, arg)
	}
	return args
}

func (g goRedis) send(ctx context.Context, c command) (string, error) {
	reply, err := g.Do(ctx, c.arguments()...).Result()
	if err == redis.Nil { // This is a reply to check, not a failure.
		err = nil
	}
	return fmt.Sprint(reply), err
}

func (g goRedis) pipeline(ctx context.Context, commands []command) ([]string, error) {
	return execute(ctx, g.Pipeline(), commands)
}

func (g goRedis) transaction(ctx context.Context, commands []command) ([]string, error) {
	return execute(ctx, g.TxPipeline(), commands)
}

func execute(ctx context.Context, p redis.Pipeliner, commands []command) (replies []string, err error) {
	for _, c := range commands {
		p.Do(ctx, c.arguments()...)
	}
	results, err := p.Exec(ctx)
	for _, result := range results {
		replies = append(replies, fmt.Sprint(result.(*redis.Cmd).Val()))
	}
	return replies, err
}

func (g goRedis) scan(ctx context.Context, pattern string) (keys []string, err error) {
	var mu sync.Mutex
	scanNode := func(ctx context.Context, node *redis.Client) error {
		mu.Lock()
		defer mu.Unlock()
		iterator := node.Scan(ctx, 0, pattern, 0).Iterator()
		keys = slices.AppendSeq(keys, iterator.Vals(ctx))
		return iterator.Err()
	}
	if cluster, ok := g.UniversalClient.(*redis.ClusterClient); ok {
		err = cluster.ForEachMaster(ctx, scanNode)
	} else {
		err = scanNode(ctx, g.UniversalClient.(*redis.Client))
	}
	return keys, err
}
