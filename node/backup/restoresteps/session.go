package restoresteps

import (
	"context"
	"errors"

	"google.golang.org/protobuf/proto"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/restoring"
	"github.com/ringfort/ringfort/node/control/catalog"
	"github.com/ringfort/ringfort/node/control/registry"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/shardmap"
)

const maxRecordBytes = 512 << 10

// session is what a call has read from the system shard.
type session struct {
	system catalog.Catalog
	mark   replica.Value
	record // without a SharedRestore if there has never been one
}

// marked reports whether the record belongs to the mark that the cluster has now.
func (s *session) marked() bool { return len(s.mark.Data) > 0 && s.GetId() == s.mark.Version }

func (s *session) slots() shardmap.Arc { return restoring.Slots(string(s.mark.Data)) }

func read(ctx context.Context, system catalog.Catalog) (_ *session, err error) {
	s := &session{system: system}
	s.mark, err = system.Get(ctx, registry.RestoringKey())
	if err != nil {
		return nil, err
	}
	stored, err := system.Get(ctx, registry.SharedRestoreKey())
	if err != nil || !stored.Found {
		return s, err
	}
	s.SharedRestore, s.version = new(adminv1.SharedRestore), stored.Version
	if err := proto.Unmarshal(stored.Data, s.SharedRestore); err != nil {
		return nil, kverr.New(kverr.Format, "system shard: the shared restore: %w", err)
	}
	return s, nil
}

// replace writes a key and returns its new version. It fails if the key no longer has the version was, as
// may happen if this node lost its leadership in between.
func (s *session) replace(ctx context.Context, key []byte, was uint64, value []byte) (uint64, error) {
	op := state.Op{Kind: state.OpPut, Key: key, Value: value, Condition: state.IfAbsent}
	if was != 0 {
		op.Condition, op.IfVersion = state.IfVersion, was
	}
	version, err := s.system.Apply(ctx, op)
	if errors.Is(err, kverr.CondFailed) {
		return 0, kverr.New(kverr.Unavailable, "the restore was changed at the same time; retry")
	}
	return version, err
}

func (s *session) setMark(ctx context.Context, mark string) error {
	entry := registry.RestoringEntry(mark)
	version, err := s.replace(ctx, entry.Key, s.mark.Version, entry.Value)
	if err == nil {
		s.mark = replica.Value{Version: version, Data: entry.Value}
	}
	return err
}

func (s *session) save(ctx context.Context) error {
	data, err := proto.Marshal(s.SharedRestore)
	if err != nil {
		return err
	}
	if len(data) > maxRecordBytes {
		return kverr.New(kverr.Invalid, "the plan and the results of the restore have %d bytes, the limit is %d", len(data), maxRecordBytes)
	}
	s.version, err = s.replace(ctx, registry.SharedRestoreKey(), s.version, data)
	return err
}
