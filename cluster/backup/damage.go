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

// joined is a damageList, or the result of errors.Join.
type joined interface{ Unwrap() []error }

func countDamage(err error) (objects int) {
	switch list := err.(type) {
	case *damageList:
		return list.objects
	case joined:
		for _, err := range list.Unwrap() {
			objects += countDamage(err)
		}
		return objects
	}
	return 1
}

// FirstDamage returns how many objects a problem of an Entry names, and the error of the first. It does not
// format the others.
func FirstDamage(problem error) (objects int, first error) {
	first = problem
	for list, more := first.(joined); more; list, more = first.(joined) {
		first = list.Unwrap()[0]
	}
	return countDamage(problem), first
}
