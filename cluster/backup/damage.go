package backup

import "strings"

// damageList is like the result of errors.Join, but shares its tail. The damage of one segment concerns
// every earlier backup, so separate lists would take backups times segments.
type damageList struct {
	head, tail error
	objects    int
}

// joinDamage returns the errors that are not nil as one.
func joinDamage(head, tail error) error {
	switch {
	case head == nil:
		return tail
	case tail == nil:
		return head
	}
	return &damageList{head, tail, countDamage(head) + countDamage(tail)}
}

func (l *damageList) Unwrap() []error { return []error{l.head, l.tail} }

func (l *damageList) Error() string {
	var text strings.Builder
	rest := error(l)
	for list, more := l, true; more; list, more = rest.(*damageList) {
		text.WriteString(list.head.Error() + "\n")
		rest = list.tail
	}
	return text.String() + rest.Error()
}

func countDamage(err error) int {
	if list, is := err.(*damageList); is {
		return list.objects
	}
	return strings.Count(err.Error(), "\n") + 1
}

// FirstDamage returns the first line of a problem of an Entry, which names one object per line, and the
// number of lines. It does not format the others.
func FirstDamage(problem error) (first string, objects int) {
	objects = countDamage(problem)
	for list, more := problem.(*damageList); more; list, more = problem.(*damageList) {
		problem = list.head
	}
	first, _, _ = strings.Cut(problem.Error(), "\n")
	return first, objects
}
