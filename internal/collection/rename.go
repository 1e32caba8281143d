package collection

// A rename within a slot is two adjacent commands of a transaction, the first on its source and the second on
// its destination. Each names one key, so locks, leases and permissions need no special case. The state machine
// runs the pair itself, since it changes no element (docs/design/collections.md).
var (
	RenameFrom = &Spec{"renamefrom", 2, Removes | Since5, None, unpaired}
	// RenameTo has the reply of RENAME, and RenameToNew that of RENAMENX.
	RenameTo    = &Spec{"renameto", 2, Adds | Since5, None, unpaired}
	RenameToNew = &Spec{"renametonew", 2, Adds | Since5, None, unpaired}

	renameCommands = []*Spec{RenameFrom, RenameTo, RenameToNew}
)

func unpaired(r *run, _ [][]byte) Reply {
	return r.fail(refusal("ERR a rename needs a transaction with both of its keys"))
}

// EndsRename reports whether the command, which may be nil, is the second one of a rename.
func (s *Spec) EndsRename() bool { return s == RenameTo || s == RenameToNew }

// DecideRename returns the reply of a command that ends a rename, and whether the value moves.
func (s *Spec) DecideRename(sourceExists, destinationExists bool) (reply Reply, moves bool) {
	switch {
	case !sourceExists:
		return Reply{Kind: KindError, Text: []byte("ERR no such key")}, false
	case s == RenameToNew:
		return boolean(!destinationExists), !destinationExists
	}
	return statusOK, true
}

// renameMark is not the first byte of any patch, so a reader that knows no renames fails instead of applying
// the patch to the wrong collection.
const renameMark = 0

// WithRename returns the value of a change whose encoded patch applies to the collection that another key of
// the slot held before the change's version.
func WithRename(source, patch []byte) []byte {
	return append(appendField([]byte{renameMark}, source), patch...)
}

// CutRename is the inverse of WithRename. The source of any other value is nil.
func CutRename(value []byte) (source, patch []byte) {
	if len(value) == 0 || value[0] != renameMark {
		return nil, value
	}
	d := decoder{rest: value[1:]}
	source = d.field()
	return source, d.rest
}
