package clients

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/redis/rueidis"
)

func TestGoRueidis(t *testing.T) { survive(t, rueidisCommands(t)) }

func TestRueidisWithOneShard(t *testing.T) { surviveWithOneShard(t, rueidisCommands(t)) }

func rueidisCommands(t *testing.T) func(target) workload {
	return func(to target) workload {
		client, err := rueidis.NewClient(rueidis.ClientOption{InitAddress: to.addresses})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(client.Close)
		if cluster := client.Mode() == rueidis.ClientModeCluster; cluster != to.cluster {
			t.Errorf("rueidis chose %s mode on the %s port", client.Mode(), to.mode())
		}
		return commands(rueidisClient{client}, to)
	}
}

type rueidisClient struct{ rueidis.Client }

func (r rueidisClient) build(commands ...command) (built rueidis.Commands) {
	for _, c := range commands {
		built = append(built, r.B().Arbitrary(c[0]).Keys(c[1]).Args(c[2:]...).Build())
	}
	return built
}

func rueidisText(result rueidis.RedisResult) (string, error) {
	reply, err := result.ToAny()
	if rueidis.IsRedisNil(err) { // This is a reply to check, not a failure.
		err = nil
	}
	return fmt.Sprint(reply), err
}

// send reads through the client's cache. Ringfort tracks no keys, so it must keep that cache empty.
func (r rueidisClient) send(ctx context.Context, c command) (string, error) {
	if c[0] == "GET" {
		return rueidisText(r.DoCache(ctx, r.B().Get().Key(c[1]).Cache(), time.Hour))
	}
	return rueidisText(r.Do(ctx, r.build(c)[0]))
}

func (r rueidisClient) pipeline(ctx context.Context, commands []command) (replies []string, err error) {
	for _, result := range r.DoMulti(ctx, r.build(commands...)...) {
		reply, err := rueidisText(result)
		if err != nil {
			return nil, err
		}
		replies = append(replies, reply)
	}
	return replies, nil
}

func (r rueidisClient) transaction(ctx context.Context, commands []command) (replies []string, err error) {
	all := append(rueidis.Commands{r.B().Multi().Build()}, r.build(commands...)...)
	results := r.DoMulti(ctx, append(all, r.B().Exec().Build())...)
	counts, err := results[len(results)-1].AsIntSlice()
	for _, count := range counts {
		replies = append(replies, fmt.Sprint(count))
	}
	return replies, err
}

func (r rueidisClient) scan(ctx context.Context, pattern string) (keys []string, err error) {
	// The client of a single node retries a read until its context ends, even if that node is dead.
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	for _, node := range r.Nodes() {
		scanner := rueidis.NewScanner(func(cursor uint64) (rueidis.ScanEntry, error) {
			return node.Do(ctx, node.B().Scan().Cursor(cursor).Match(pattern).Build()).AsScanEntry()
		})
		keys = slices.AppendSeq(keys, scanner.Iter())
		if err := scanner.Err(); err != nil {
			return nil, err
		}
	}
	return keys, nil
}
