package kvjson

import (
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"
)

// Key is embedded in an object that has a key. One of its members is set.
type Key struct {
	Text   *string `json:"key,omitempty"`
	Base64 *string `json:"key_base64,omitempty"`
	Hex    *string `json:"key_hex,omitempty"`
}

// Value is embedded in an object that may have a value. At most one of its members is set.
type Value struct {
	Text   *string `json:"value,omitempty"`
	Base64 *string `json:"value_base64,omitempty"`
	Hex    *string `json:"value_hex,omitempty"`
}

// Coding selects how keys and values are written.
type Coding uint8

// These are the codings.
const (
	Text Coding = iota // falls back to Base64 for bytes that are not UTF-8
	Base64
	Hex
)

// Key encodes a key.
func (c Coding) Key(key string) Key { return Key(c.Value([]byte(key))) }

// Value encodes a value.
func (c Coding) Value(value []byte) Value {
	switch {
	case c == Hex:
		return Value{Hex: new(hex.EncodeToString(value))}
	case c == Base64 || !utf8.Valid(value):
		return Value{Base64: new(base64.StdEncoding.EncodeToString(value))}
	}
	return Value{Text: new(string(value))}
}

func (k Key) bytes() (*string, error) {
	key, err := oneOf("key", k.Text, k.Base64, k.Hex)
	if err == nil && key == nil {
		err = errors.New(`"key" is missing`)
	}
	return key, err
}

func (v Value) bytes() (*string, error) { return oneOf("value", v.Text, v.Base64, v.Hex) }

// oneOf decodes the member that is set. It returns nil if none is.
func oneOf(name string, text, base64Text, hexText *string) (*string, error) {
	var given []string
	for i, is := range []*string{text, base64Text, hexText} {
		if is != nil {
			given = append(given, name+[]string{"", "_base64", "_hex"}[i])
		}
	}
	var raw []byte
	var err error
	switch {
	case len(given) > 1:
		return nil, fmt.Errorf("%s cannot be combined", strings.Join(given, " and "))
	case base64Text != nil:
		raw, err = base64.StdEncoding.DecodeString(*base64Text)
	case hexText != nil:
		raw, err = hex.DecodeString(*hexText)
	default:
		return text, nil
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", given[0], err)
	}
	decoded := string(raw)
	return &decoded, nil
}
