package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
)

// closers is a stack of what a node has opened. A failed start and a stop both unwind it.
type closers []*closer

// closer closes one component. It may wait until grace ends.
type closer struct {
	what  string
	close func(grace context.Context) error // nil if there is nothing to close
}

// reserve returns a place on the stack whose function the caller sets. That may be later, for a
// component that must outlive others that start before it.
func (s *closers) reserve(what string) *closer {
	c := &closer{what: what}
	*s = append(*s, c)
	return c
}

// push adds a component that needs no grace.
func (s *closers) push(what string, component io.Closer) *closer {
	c := s.reserve(what)
	c.close = func(context.Context) error { return component.Close() }
	return c
}

// pushFunc adds a step that cannot fail.
func (s *closers) pushFunc(step func()) {
	s.reserve("").close = func(context.Context) error { step(); return nil }
}

// unwind closes everything, last in first out. It always goes to the end, and joins the errors.
func (s closers) unwind(grace context.Context) error {
	var problems []error
	for _, c := range slices.Backward(s) {
		if c.close == nil {
			continue
		}
		if err := c.close(grace); err != nil {
			problems = append(problems, fmt.Errorf("stop: %s: %w", c.what, err))
		}
	}
	return errors.Join(problems...)
}
