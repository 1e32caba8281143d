package cmdenv

import (
	"context"
	"errors"
	"sync/atomic"

	"google.golang.org/grpc"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/feature"
)

// ErrNoDatabases means that the cluster version is too low for databases.
var ErrNoDatabases = &exit.Error{Code: exit.Conflict, Err: errors.New(feature.Databases.Requirement())}

// OpenDatabase is client.Open for a database. Older nodes would serve database 0 instead, so it first reads
// the cluster version from the shard map, which needs no permission.
func OpenDatabase(ctx context.Context, db database.Number, target string, opts []client.Option) (*client.Client, error) {
	if db != 0 {
		opts = append(opts, client.WithDialOptions(grpc.WithPerRPCCredentials(database.Selection(db))))
	}
	if db == 0 || db == database.All {
		return client.Open(ctx, target, opts...)
	}
	var supported atomic.Bool
	observe := func(ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
		stream, err := open(ctx, desc, conn, method, opts...)
		return mapObserver{stream, &supported}, err
	}
	c, err := client.Open(ctx, target, append(opts, client.WithBlock(), client.WithDialOptions(grpc.WithChainStreamInterceptor(observe)))...)
	if err == nil && !supported.Load() {
		c.Close()
		return nil, ErrNoDatabases
	}
	return c, err
}

// mapObserver notes whether a stream has delivered the map of a cluster that has databases.
type mapObserver struct {
	grpc.ClientStream
	supported *atomic.Bool
}

// RecvMsg implements grpc.ClientStream.
func (o mapObserver) RecvMsg(message any) error {
	err := o.ClientStream.RecvMsg(message)
	if frame, ok := message.(*kvv1.ServerFrame); ok && err == nil && feature.Databases.EnabledAt(int(frame.GetMap().GetLevel())) {
		o.supported.Store(true)
	}
	return err
}
