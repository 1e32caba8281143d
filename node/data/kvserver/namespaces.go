package kvserver

import (
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state/kvop"
)

// This file keeps etcd namespaces and their database to each other (docs/design/namespaces.md).

// checkNamespaces refuses a namespace under any other key, and anything else under the key of one.
func (s *Server) checkNamespaces(op *kvv1.Operation) error {
	if op.Txn == nil {
		leaf := keyUse{kind: op.Kind, key: op.Key, expires: op.TtlUs != 0 || len(op.Owner) > 0}
		if kvop.IsCommand(op) {
			leaf.command = op.Value
		}
		return s.checkKeyUse(&leaf)
	}
	for _, leaves := range [...][]*kvv1.Leaf{op.Txn.Then, op.Txn.Otherwise} {
		for _, l := range leaves {
			leaf := keyUse{kind: l.GetKind(), key: l.GetKey(), expires: l.GetTtlUs() != 0}
			if leaf.kind == kindCollection {
				leaf.command = l.Value
			}
			if err := s.checkKeyUse(&leaf); err != nil {
				return err
			}
			// A repair may change a locked namespace, and its command must not fail after the vote.
			if _, is := database.NamespaceOf(leaf.key); is && leaf.command != nil && kvop.SpansSlots(op) {
				return kverr.New(kverr.Invalid, "a command on an etcd namespace cannot be part of a transaction across slots")
			}
		}
	}
	return nil
}

// keyUse is what an operation or a leaf does to its key.
type keyUse struct {
	kind         kvv1.OperationKind
	key, command []byte
	expires      bool
}

func (s *Server) checkKeyUse(u *keyUse) error {
	db, _ := database.Split(u.key)
	forNamespace := u.command != nil && collection.TypeOfCommand(u.command) == collection.Namespace
	if db != database.Namespaces && !forNamespace {
		return nil
	}
	name, named := database.NamespaceOf(u.key)
	switch {
	case !forNamespace && u.onlyReadsOrDeletes():
		return nil
	case !named || database.CheckNamespace(name) != nil:
		return kverr.New(kverr.Invalid, "the key %.64q is not that of an etcd namespace; create one with kvctl namespace create", database.Key(u.key))
	case !forNamespace || u.expires:
		return kverr.New(kverr.Invalid, "the key is reserved for etcd namespace %s; change that through etcd's protocol or with kvctl namespace", name)
	}
	return nil
}

func (u *keyUse) onlyReadsOrDeletes() bool {
	if u.command != nil {
		return verbOfCommand(u.command) == VerbGet
	}
	return u.kind == kvv1.OperationKind_OPERATION_KIND_GET || u.kind == kvv1.OperationKind_OPERATION_KIND_DELETE
}
