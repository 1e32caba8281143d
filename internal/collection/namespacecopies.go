package collection

import "github.com/ringfort/ringfort/internal/mvcc"

// This file is for the code that guards, compares and repairs stored namespaces.

// TypeOfCommand returns the type of collection that an encoded command or patch is for. That is None for one
// that works on all types.
func TypeOfCommand(command []byte) Type {
	d := decoder{rest: command}
	switch c, _ := d.header(); c.Spec {
	case nil:
		return None
	case patchSpec:
		return TypeOfPatch(d.field())
	default:
		return c.Spec.Type
	}
}

// EqualInCopies reports whether every copy of a collection has this element of a page. The copies of a
// namespace have their own state, and purge their history at their own pace.
func (t Type) EqualInCopies(e Element) bool { return t != Namespace || mvcc.OfPresent(e.Name) }

// MarkCopied makes a namespace raise its revision before it serves again (NS4). It reports whether that has
// changed the head.
func (h *Head) MarkCopied() bool {
	state := h.NamespaceState()
	if !state.Exists() || state.Copied {
		return false
	}
	state.Copied = true
	h.setState(&state)
	return true
}
