package kvserver

import (
	"context"

	"google.golang.org/protobuf/proto"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/collection"
)

// hideRenameSources empties the source key of each rename that the caller may not read, because a key's
// name can be a secret. Streams share their sets, so it changes a copy.
func (s *Server) hideRenameSources(ctx context.Context, set *kvv1.ChangeSet) *kvv1.ChangeSet {
	shown := set
	for i, c := range set.GetChanges() {
		if c.Kind != kvv1.ChangeKind_CHANGE_KIND_COLLECTION {
			continue
		}
		source, patch := collection.CutRename(c.Value)
		if source == nil || s.opts.MayRead == nil || s.opts.MayRead(ctx, source) {
			continue
		}
		if shown == set {
			shown = proto.CloneOf(set)
		}
		shown.Changes[i].Value = collection.WithRename(nil, patch)
	}
	return shown
}
