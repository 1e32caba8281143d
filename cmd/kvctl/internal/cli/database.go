package cli

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync/atomic"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/feature"
)

var errDatabaseLevel = &commandError{code: exitConflict, err: errors.New(feature.Databases.Requirement())}

// databaseFlag is the value of --database.
type databaseFlag struct {
	database.Number
	given bool
}

// Set implements pflag.Value.
func (f *databaseFlag) Set(text string) (err error) {
	f.given = true
	f.Number, err = database.Parse(text)
	return err
}

// Type implements pflag.Value.
func (*databaseFlag) Type() string { return "database" }

// chosen returns nil if the flag was not given.
func (f *databaseFlag) chosen() *database.Number {
	if !f.given {
		return nil
	}
	return &f.Number
}

// describeKey returns the quoted name of a stored key, and its database unless that is 0.
func describeKey(stored string) string {
	db, key := database.Split(stored)
	if db == 0 {
		return strconv.Quote(key)
	}
	return fmt.Sprintf("%q in database %s", key, db)
}

// inDatabase gives commands the flag --database, which withClient and withStream honor.
func (e *Env) inDatabase(cmds ...*cobra.Command) []*cobra.Command {
	for _, cmd := range cmds {
		cmd.Flags().Var(&e.flags.database, "database", "database `number` from 0 to 15, or all for the stored keys of every database")
	}
	return cmds
}

// databaseArgument is what a suggested command needs in order to use the same database.
func databaseArgument(env *Env) string {
	if env.flags.database.Number == 0 {
		return ""
	}
	return " --database " + env.flags.database.String()
}

// openDatabase is client.Open for a database. Older nodes would serve database 0 instead, so it first reads
// the cluster version from the shard map, which needs no permission.
func openDatabase(ctx context.Context, db database.Number, target string, opts []client.Option) (*client.Client, error) {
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
		return nil, errDatabaseLevel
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

// withDatabase is withStream for a given database.
func (e *Env) withDatabase(ctx context.Context, db database.Number, do func(*client.Client) error) error {
	c, err := e.openClient(ctx, db)
	if err != nil {
		return err
	}
	return errors.Join(do(c), c.Close())
}

// requireExtended refuses a cluster without collections and databases. Its nodes might store the keys of
// other databases in database 0.
func requireExtended(ctx context.Context, env *Env) error {
	err := env.withDatabase(ctx, 1, func(*client.Client) error { return nil })
	if errors.Is(err, errDatabaseLevel) {
		return &commandError{code: exitConflict, err: fmt.Errorf("the data has collections or other databases; %s", feature.Collections.Requirement())}
	}
	return err
}
