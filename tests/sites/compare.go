package sites

import (
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/collectionclient"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/database"
)

// AllDatabases is the option that the clients of Read need.
func AllDatabases() client.Option {
	return client.WithDialOptions(grpc.WithPerRPCCredentials(database.Selection(database.All)))
}

// Contents describes each key of a cluster.
type Contents map[string]string

// Read returns all keys, except those that expire during a test. It rounds the TTLs, which a restore shifts.
func Read(ctx context.Context, kv *client.Client) (Contents, error) {
	all := make(Contents)
	for item, err := range kv.Scan(ctx, client.All(), client.AnyType(), client.BySlot(), client.Piecewise()) {
		if err != nil {
			return nil, err
		}
		expires, value := item.Expires.Round(time.Hour), string(item.Value)
		if !expires.IsZero() && expires.Unix() < FarFuture {
			continue
		}
		if item.Collection != nil {
			if value, err = readCollection(ctx, kv, item.Key); err != nil {
				return nil, err
			}
		}
		all[item.Key] = fmt.Sprint(value, " until ", expires.Unix())
	}
	return all, nil
}

func readCollection(ctx context.Context, kv *client.Client, key string) (string, error) {
	var elements []string
	for cursor := []byte(nil); ; {
		reply, _, err := collectionclient.Read(ctx, kv, key, collection.PageCommand(cursor))
		if err != nil {
			return "", err
		}
		page, next, err := collection.PageOf(reply)
		for _, e := range page.Elements {
			elements = append(elements, fmt.Sprintf("%x=%q", e.Name, e.Value))
		}
		if cursor = next; len(cursor) == 0 {
			slices.Sort(elements)
			return fmt.Sprint(page.Type, page.Incomplete, page.LastID, elements), err
		}
	}
}

// Check fails unless a cluster has exactly these contents.
func (want Contents) Check(ctx context.Context, kv *client.Client) error {
	got, err := Read(ctx, kv)
	if err != nil {
		return err
	}
	for _, keys := range []Contents{want, got} {
		for key := range keys {
			if got[key] != want[key] {
				return fmt.Errorf("key %q is %.1000s, want %.1000s", key, got[key], want[key])
			}
		}
	}
	return nil
}
