package collection

// This file is for the code that guards and repairs stored namespaces.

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
