package kvjson

import (
	"bytes"
	"cmp"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"unicode/utf8"
)

// This file says where an error is. It parses the text again, so that valid input pays nothing for that.

// locateSyntax adds the line and column to a syntax error. It takes the error of json.Unmarshal, whose
// text has no offset or name of a Go package.
func locateSyntax(text []byte, err error) error {
	if _, is := errors.AsType[*jsontext.SyntacticError](err); !is {
		return err
	}
	syntax, is := errors.AsType[*json.SyntaxError](json.Unmarshal(text, new(struct{})))
	if !is {
		return err
	}
	before := text[:max(syntax.Offset-1, 0)]
	line := before[bytes.LastIndexByte(before, '\n')+1:]
	return fmt.Errorf("line %d, column %d: %w", bytes.Count(before, []byte("\n"))+1, utf8.RuneCount(line)+1, syntax)
}

// locateElement returns the error of the first comparison or operation that cannot be decoded, with its
// number. It returns nil if the fault is elsewhere.
func locateElement(text []byte) error {
	var lists struct{ If, Then, Else []json.RawMessage }
	if json.Unmarshal(text, &lists) != nil {
		return nil
	}
	_, inIf := convertAll("comparison", "if", lists.If, decodeElement[compareJSON])
	_, inThen := convertAll("operation", "then", lists.Then, decodeElement[opJSON])
	_, inElse := convertAll("operation", "else", lists.Else, decodeElement[opJSON])
	return cmp.Or(inIf, inThen, inElse)
}

func decodeElement[T any](text json.RawMessage) (element T, err error) {
	err = strictDecoder(text).Decode(&element)
	return element, wrongType("it", err)
}
