package cmdenv

import (
	"context"

	"google.golang.org/grpc"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/database"
)

// OpenDatabase is client.Open for a database.
func OpenDatabase(ctx context.Context, db database.Number, target string, opts []client.Option) (*client.Client, error) {
	if db != 0 {
		opts = append(opts, client.WithDialOptions(grpc.WithPerRPCCredentials(database.Selection(db))))
	}
	return client.Open(ctx, target, opts...)
}
