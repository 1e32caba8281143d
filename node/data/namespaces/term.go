package namespaces

import (
	"errors"

	"github.com/ringfort/ringfort/internal/mvcc"
)

// This file remembers the term for the headers of etcd's responses (NS6).

// firstTerm is shown until the namespace has a term of its own. Nodes that know no terms show it too.
const firstTerm = 1

// Term returns the highest term that this node has received, or 0 if it knows none. Clients ignore that,
// whereas a guess that is too low would make them refuse the node.
func (n Namespace) Term() uint64 { return uint64(n.local().term.Load()) }

// NoteTerm takes the term of an answer from the namespace's shard.
func (n Namespace) NoteTerm(term int64) { raise(&n.local().term, max(term, firstTerm)) }

// noteOutcome forgets the term of a namespace that is absent or has lost writes, since clients may have seen a higher one.
func (n Namespace) noteOutcome(res *mvcc.Response, err error) {
	switch {
	case err == nil && (res.State == nil || !res.State.Copied):
		n.NoteTerm(res.Term)
	case err == nil, errors.Is(err, mvcc.ErrNoNamespace):
		if known, found := n.client.locals.Load(n.name); found { // a name that never existed takes no memory
			known.(*local).term.Store(0)
		}
	}
}
