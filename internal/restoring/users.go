package restoring

import (
	"context"

	"google.golang.org/grpc/metadata"
)

const usersHeader = "ringfort-restored-users"

// WithUsers marks an outgoing change of the access table as one that brings back the users of a backup. Such
// a restore need not have a fence.
func WithUsers(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, usersHeader, "1")
}

// BringsUsers reports whether an incoming call has the mark of WithUsers.
func BringsUsers(ctx context.Context) bool {
	return len(metadata.ValueFromIncomingContext(ctx, usersHeader)) > 0
}
