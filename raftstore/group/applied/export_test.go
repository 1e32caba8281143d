package applied

const (
	ViewAge  = viewAge
	ViewIdle = viewIdle
)

func (m Mark) Unchanged() bool { return m.unchanged() }
