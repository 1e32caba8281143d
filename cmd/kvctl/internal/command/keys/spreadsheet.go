package keys

import (
	"regexp"
	"strings"
)

var (
	// Spreadsheets may trim leading blanks, and some locales accept the full-width signs.
	formulaStart = regexp.MustCompile(`^[\pZ\pC]*[-=+@＝＋－＠]`)
	signedNumber = regexp.MustCompile(`^[-+][0-9]+(\.[0-9]+)?([eE][-+]?[0-9]+)?$`)
)

// isFormula reports whether a spreadsheet may evaluate a CSV cell. Quotes do not prevent that.
func isFormula(cell string) bool {
	return formulaStart.MatchString(cell) && !signedNumber.MatchString(strings.TrimSpace(cell))
}

// csvCell returns the cell for a key or its value. A formula is marked as text with
// --spreadsheet; otherwise it is left unchanged and remembered for a warning.
func (i *items) csvCell(key, raw string) string {
	cell := i.Encode(raw)
	switch {
	case !isFormula(cell):
	case i.spreadsheet:
		return "'" + cell
	case i.formula == "":
		i.formula = key
	}
	return cell
}
