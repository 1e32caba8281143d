package database

import "context"

// Header selects the database of a gRPC call. Its value is that of Number.String.
const Header = "ringfort-database"

// Selection adds Header to the calls of a connection, if it is passed to grpc.WithPerRPCCredentials.
type Selection Number

// GetRequestMetadata implements gRPC's PerRPCCredentials.
func (s Selection) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return map[string]string{Header: Number(s).String()}, nil
}

// RequireTransportSecurity implements gRPC's PerRPCCredentials.
func (Selection) RequireTransportSecurity() bool { return false }

type contextKey struct{}

// With returns the context of a request that has selected a database. It has no effect beyond the node.
func With(ctx context.Context, n Number) context.Context {
	return context.WithValue(ctx, contextKey{}, n)
}

// From returns the database of a request, which is 0 by default.
func From(ctx context.Context) Number {
	n, _ := ctx.Value(contextKey{}).(Number)
	return n
}
