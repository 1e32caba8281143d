package exit

import (
	"errors"
	"fmt"
	"strings"

	"github.com/ringfort/ringfort/client"
)

// ErrInterrupted is the cause of the context's end after an interrupt.
var ErrInterrupted = errors.New("interrupted")

// Error is an error whose exit code, and optionally hint, a command has chosen.
type Error struct {
	Code int
	Err  error
	Hint string
}

func (e *Error) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Err }

// Usagef returns an error with the code Usage. The hint may be empty.
func Usagef(hint, format string, args ...any) error {
	return &Error{Code: Usage, Err: fmt.Errorf(format, args...), Hint: hint}
}

// Reworded replaces the message of an error and keeps its kind.
type Reworded struct {
	Text string
	Err  error
}

func (e *Reworded) Error() string { return e.Text }

// Unwrap returns the error.
func (e *Reworded) Unwrap() error { return e.Err }

// ChildCode passes on the exit code of another program. kvctl prints nothing for it.
type ChildCode int

func (e ChildCode) Error() string { return fmt.Sprintf("exit code %d", int(e)) }

// Message is what is printed of an error. A call that ran out of time because nobody
// could serve it is called what its exit code says: "timed out" is for a slow answer.
func Message(err error) string {
	text := err.Error()
	var told *client.Error
	if !errors.As(err, &told) || told.Kind != client.ErrTimeout || told.InDoubt || !noService(told.Err) {
		return text
	}
	renamed := *told
	renamed.Kind = client.ErrUnavailable
	return strings.Replace(text, told.Error(), renamed.Error(), 1)
}
