package readthrough

import (
	"context"
	"database/sql"
	"errors"
	"strings"
)

// Rejected wraps the error of a change's function to say that no commit is still on its way, so that its
// keys are not left in doubt. The result has the same text as err, and matches it.
//
// Change knows this by itself of [ErrNotFound], [sql.ErrNoRows], and errors whose SQLState method reports
// invalid data or a violated constraint, as those of PostgreSQL's drivers do.
func Rejected(err error) error {
	if err == nil {
		return nil
	}
	return rejection{err}
}

type rejection struct{ error }

func (r rejection) Unwrap() error { return r.error }

type sqlError interface {
	error
	SQLState() string
}

// isRejection reports whether the origin has answered a failed change. Requests for rows that do not exist
// would otherwise fill the cache with marks, which cannot be evicted.
func isRejection(err error) bool {
	if _, declared := errors.AsType[rejection](err); declared {
		return true
	}
	if e, ok := errors.AsType[sqlError](err); ok {
		const invalidData, violatedConstraint = "22", "23"
		return strings.HasPrefix(e.SQLState(), invalidData) || strings.HasPrefix(e.SQLState(), violatedConstraint)
	}
	return errors.Is(err, ErrNotFound) || errors.Is(err, sql.ErrNoRows)
}

func isCancellation(err error) bool {
	return errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)
}
