package codec

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
)

// ErrLossy means that decoding an encoded value fails, or returns a different value.
var ErrLossy = errors.New("the value does not survive encoding and decoding")

// Codec converts values to bytes and back. It is safe for concurrent use if its functions are.
type Codec[V any] struct {
	encode func(V) ([]byte, error)
	decode func([]byte) (V, error)
	custom bool
	shape  uint64
	copier func(V) V
}

// New returns a codec that uses encode and decode, or encoding/json if both are nil. The version is part
// of the shape.
func New[V any](encode func(V) ([]byte, error), decode func([]byte) (V, error), version string) *Codec[V] {
	c := &Codec[V]{encode: encode, decode: decode, custom: encode != nil}
	c.shape = shapeOf(reflect.TypeFor[V](), c.custom, version)
	if !c.custom {
		c.encode = encodeJSON[V]
		c.decode = decodeJSON[V]
		c.copier = newCopier[V]()
	}
	return c
}

// encodeJSON passes a pointer, so that marshalers with pointer receivers are called, as their
// unmarshalers always are. Otherwise a field of type big.Int would be written as {}.
func encodeJSON[V any](value V) ([]byte, error) { return json.Marshal(&value) }

func decodeJSON[V any](data []byte) (value V, err error) {
	err = json.Unmarshal(data, &value)
	return value, err
}

// Shape returns a hash of the version, of whether the codec is custom, and of the structure of V. Bytes
// that a codec of another shape has written could be misread. It is the same in every process and build.
func (c *Codec[V]) Shape() uint64 { return c.shape }

// Encode returns the bytes of a value. It decodes them once, and fails with an error that matches
// [ErrLossy] unless the value comes back. That error's text contains no part of the value. Errors of the
// encoder are returned as they are, and panics of the encoder and the decoder reach the caller.
func (c *Codec[V]) Encode(value V) ([]byte, error) {
	data, err := c.encode(value)
	if err != nil {
		return nil, err
	}
	// A decoder owns its argument, and may overwrite it.
	decoded, err := c.decode(bytes.Clone(data))
	if err != nil && c.custom {
		return nil, fmt.Errorf("%w: Decode fails with %w on the result of Encode; make the two agree", ErrLossy, redacted{err})
	}
	// After an error, encoding/json returns what it could decode, so the difference shows where it failed.
	diff := compare(reflect.ValueOf(&value).Elem(), reflect.ValueOf(&decoded).Elem(), c.custom)
	switch {
	case diff != nil && err != nil:
		return nil, fmt.Errorf("%w: %s (decoding fails with %w)", ErrLossy, diff, redacted{err})
	case diff != nil:
		return nil, fmt.Errorf("%w: %s", ErrLossy, diff)
	case err != nil:
		return nil, fmt.Errorf("%w: decoding fails with %w; correct the type's unmarshalers, or set Encode and Decode", ErrLossy, redacted{err})
	}
	return data, nil
}

// Decode returns the value of data. A custom decoder may keep data.
func (c *Codec[V]) Decode(data []byte) (V, error) { return c.decode(data) }

// Copier returns a function that copies a result of Decode. The copy equals the result of decoding again,
// and shares no mutable memory with the original. Copier returns nil if only decoding again is safe.
func (c *Codec[V]) Copier() func(V) V { return c.copier }

// redacted shows only the type of a decoder's error, whose text often quotes the value.
type redacted struct{ cause error }

func (r redacted) Error() string { return fmt.Sprintf("an error of type %T", r.cause) }
func (r redacted) Unwrap() error { return r.cause }
