package mvcc

import (
	"errors"
	"fmt"
)

// The errors of damaged data.
var (
	ErrMalformed    = errors.New("malformed namespace data")
	ErrInconsistent = errors.New("the records of the namespace do not match each other")
)

// Refusal is why a namespace has not carried out a request. The numbers are on disk.
type Refusal uint8

// The refusals.
const (
	ErrCompacted Refusal = iota + 1
	ErrFutureRevision
	ErrKeyNotFound
	ErrKeyTooLarge
	ErrLeaseNotFound
	ErrLeaseExists
	ErrNoSpace
	ErrNoNamespace
	ErrNamespaceExists
	ErrImporting
	ErrNotImporting
	// ErrUnready asks the caller to send [Step] until that has no more to do, and then to try again.
	ErrUnready
	ErrOtherImport
	// ErrRemoved is the ErrNoNamespace of a name that has been used.
	ErrRemoved
)

var refusalTexts = map[Refusal]string{
	ErrCompacted:       "the revision has been compacted",
	ErrFutureRevision:  "the revision is in the future",
	ErrKeyNotFound:     "the key does not exist",
	ErrKeyTooLarge:     fmt.Sprintf("the key has more than %d bytes", MaxKeyBytes),
	ErrLeaseNotFound:   "the lease does not exist",
	ErrLeaseExists:     "the lease already exists",
	ErrNoSpace:         "the namespace exceeds its quota; compact it, or raise the quota with kvctl namespace limit",
	ErrNoNamespace:     "the namespace does not exist; create it with kvctl namespace create",
	ErrNamespaceExists: "the namespace already exists",
	ErrImporting:       "the namespace serves no clients until kvctl namespace import has finished",
	ErrNotImporting:    "the namespace is not being imported",
	ErrOtherImport:     "another import has taken over the namespace",
	ErrRemoved:         "the namespace has been removed; restore it, or create it again with kvctl namespace create",
	ErrUnready:         "the namespace is finishing a large deletion or a restore",
}

func (r Refusal) Error() string { return refusalTexts[r] }

// Is makes ErrRemoved match ErrNoNamespace.
func (r Refusal) Is(target error) bool { return r == ErrRemoved && target == ErrNoNamespace }
