package kvjson

import (
	"bytes"
	"cmp"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strconv"
	"strings"
	"unicode/utf8"
)

// MaxDepth bounds the nesting of arrays and objects. A valid transaction has three levels.
const MaxDepth = 16

// ErrTooLong is the cause of the error for an array or object with too many elements.
var ErrTooLong = errors.New("too many elements")

// decodeStrictly decodes a transaction, and refuses everything that encoding/json would tolerate.
func decodeStrictly(text []byte, maxLen int, into *txnJSON) error {
	if err := CheckText(text); err != nil {
		return err
	}
	tokens := jsontext.NewDecoder(bytes.NewReader(text), jsontext.AllowDuplicateNames(true)) // checkStructure names them
	if err := checkStructure(tokens, MaxDepth, maxLen); err != nil {
		return locateSyntax(text, err)
	}
	decoder := strictDecoder(text)
	if err := decoder.Decode(into); err != nil {
		return cmp.Or(locateElement(text), wrongType("the transaction", err))
	}
	if _, err := decoder.Token(); err != io.EOF {
		return errors.New("more than one JSON value")
	}
	return nil
}

func strictDecoder(text []byte) *json.Decoder {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.DisallowUnknownFields()
	return decoder
}

// CheckText refuses JSON text in which encoding/json would silently replace something with U+FFFD.
func CheckText(text []byte) error {
	switch {
	case !utf8.Valid(text):
		return errors.New("not UTF-8; write binary keys and values as key_base64 and value_base64")
	case hasLoneSurrogate(text):
		return errors.New(`unpaired surrogate in a \u escape; write such keys and values as key_base64 and value_base64`)
	}
	return nil
}

// hasLoneSurrogate looks for \uD800 to \uDFFF escapes that are not a pair.
func hasLoneSurrogate(text []byte) bool {
	wantLow := false // the escape before this place was a high surrogate
	for i := 0; i < len(text); i++ {
		unit := uint64(0)
		size := 1
		if text[i] == '\\' {
			size = 2
			if i+6 <= len(text) && text[i+1] == 'u' {
				if u, err := strconv.ParseUint(string(text[i+2:i+6]), 16, 16); err == nil {
					unit, size = u, 6
				}
			}
		}
		isLow := unit >= 0xDC00 && unit <= 0xDFFF
		if isLow != wantLow {
			return true
		}
		wantLow = unit >= 0xD800 && unit <= 0xDBFF
		i += size - 1
	}
	return wantLow
}

// checkStructure reads one JSON value and bounds its depth and lengths before anything is allocated
// for it. It also refuses names that are repeated or not in lower case, of which encoding/json would
// silently take the last.
func checkStructure(decoder *jsontext.Decoder, depthLeft, maxLen int) error {
	token, err := decoder.ReadToken()
	if err != nil {
		return badJSON(err)
	}
	delim := token.Kind()
	if delim != '{' && delim != '[' {
		return nil
	}
	if depthLeft == 0 {
		return fmt.Errorf("the JSON is nested more than %d levels deep", MaxDepth)
	}
	seen := map[string]bool{}
	for length := 0; hasElement(decoder); length++ {
		if length == maxLen {
			return fmt.Errorf("a JSON array or object has %w; the limit is %d", ErrTooLong, maxLen)
		}
		if delim == '{' {
			if token, err = decoder.ReadToken(); err != nil {
				return badJSON(err)
			}
			name := token.String()
			switch {
			case seen[name]:
				return fmt.Errorf("duplicate field %q", name)
			case name != strings.ToLower(name):
				return fmt.Errorf("unknown field %q", name)
			}
			seen[name] = true
		}
		if err := checkStructure(decoder, depthLeft-1, maxLen); err != nil {
			return err
		}
	}
	if _, err = decoder.ReadToken(); err != nil {
		return badJSON(err)
	}
	return nil
}

// hasElement reports whether an array or object goes on. After an error it does not, and ReadToken says why.
func hasElement(decoder *jsontext.Decoder) bool {
	next := decoder.PeekKind()
	return next != jsontext.KindInvalid && next != ']' && next != '}'
}

func badJSON(err error) error {
	if err == io.EOF || errors.Is(err, io.ErrUnexpectedEOF) {
		return errors.New("the JSON object is not closed")
	}
	return err
}

// wrongType describes a type error in terms of JSON instead of Go. The subject names what was decoded.
func wrongType(subject string, err error) error {
	var wrong *json.UnmarshalTypeError
	if !errors.As(err, &wrong) {
		return err
	}
	want := "a different type"
	switch wrong.Type.Kind() {
	case reflect.String:
		want = "a string"
	case reflect.Bool:
		want = "true or false"
	case reflect.Int64:
		want = "a 64-bit integer"
	case reflect.Uint64:
		want = "a non-negative integer"
	case reflect.Slice:
		want = "an array"
	case reflect.Struct:
		want = "an object"
	}
	if wrong.Field == "" {
		return fmt.Errorf("%s is a JSON %s, but must be %s", subject, wrong.Value, want)
	}
	return fmt.Errorf("%q is a JSON %s, but must be %s", wrong.Field, wrong.Value, want)
}
