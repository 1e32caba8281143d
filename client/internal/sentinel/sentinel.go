package sentinel

// Like returns a distinct error with its own text, which also matches the client's error of the same name.
func Like(kind error, text string) error { return &like{kind, text} }

type like struct {
	kind error
	text string
}

func (s *like) Error() string { return s.text }
func (s *like) Unwrap() error { return s.kind }
