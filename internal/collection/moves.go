package collection

// Witnesses holds the replies that the commands of a transaction require. An element that one of them
// must return or remove is already stored, so limits on new elements do not apply to moving it.
type Witnesses map[string]bool

// Add notes an encoded command of the transaction.
func (w Witnesses) Add(command []byte) {
	cmd, err := DecodeCommand(command)
	switch {
	case err != nil:
	case cmd.Spec.Name == "lindex", cmd.Spec.Flags&Pops != 0:
		w[string(cmd.Expect)] = true
	case cmd.Spec.Name == "srem" && len(cmd.Args) == 1 && string(cmd.Expect) == string(integer(1).Digest()):
		w[string(bulk(cmd.Args[0]).Digest())] = true
	}
}

// Cover reports whether all arguments of an encoded command that exceed a size are stored elements.
func (w Witnesses) Cover(command []byte, size int) bool {
	cmd, err := DecodeCommand(command)
	if err != nil {
		return false
	}
	for _, arg := range cmd.Args {
		if len(arg) > size && !w[string(bulk(arg).Digest())] {
			return false
		}
	}
	return true
}
