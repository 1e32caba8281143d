package ndjson

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/textfile"
	"github.com/ringfort/ringfort/internal/collection"
)

// names are the members of a record. Behind them are those of Consul's and redis-dump's.
var (
	names       = []string{"key", "key_base64", "value", "value_base64", "ttl_ms", "expires", "db"}
	typeNames   = []string{"hash", "list", "set", "zset", "stream", "etcd"} // in the order of collection.Type
	pageNames   = append(slices.Clip(typeNames), "last_id", "metadata", "offset", "more")
	ownNames    = slices.Concat(names, pageNames)
	recordNames = append(slices.Clip(ownNames), "flags", "namespace", "partition", "type", "ttl", "size")
	etcdNames   = []string{"key", "value", "create_revision", "mod_revision", "version", "lease"}
	numbers     = []string{"ttl_ms", "offset", "flags", "db", "ttl", "size", "create_revision", "mod_revision", "version", "lease"}
)

// members are those of an object, by name, as text.
type members struct {
	names []string // all, in their order
	text  map[string]string
	null  map[string]bool // they are as if they were not there
	// nested says that the text of "value" is a JSON array or object.
	nested bool
}

// bytes are those of a member, or of its form in base64.
func (m members) bytes(name string) ([]byte, error) {
	plain, hasPlain := m.text[name]
	encoded, hasEncoded := m.text[name+"_base64"]
	switch {
	case !hasPlain && !hasEncoded && m.null[name]:
		return nil, textfile.Errorf(fmt.Sprintf(`to treat null as empty, run: jq -c '.%s //= ""' FILE | kvctl import -`, name),
			"%q is null, but must be a string", name)
	case !hasPlain && !hasEncoded:
		return nil, fmt.Errorf("%q is missing", name)
	case hasPlain && hasEncoded:
		return nil, fmt.Errorf("%q and %q cannot be combined", name, name+"_base64")
	case hasPlain:
		return []byte(plain), nil
	}
	return decodeBase64(name+"_base64", encoded)
}

// record has the key and the value.
func (m members) record() (*Record, error) {
	key, err := m.bytes("key")
	if err != nil {
		return nil, err
	}
	value, err := m.bytes("value")
	if err != nil {
		return nil, err
	}
	return newRecord(key, value)
}

func decodeBase64(name, text string) ([]byte, error) {
	raw, err := base64.StdEncoding.Strict().DecodeString(text)
	if err != nil {
		return nil, fmt.Errorf("%s is not base64", name)
	}
	return raw, nil
}

// parseMembers reads an object token by token: decoding into a struct would take
// "Key" for "key" and the last of several "key" without a word (I3).
func parseMembers(text []byte, allowed []string) (found members, err error) {
	if err := CheckText(text); err != nil {
		return found, err
	}
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	next := func() (json.Token, error) {
		token, err := decoder.Token()
		if err == io.EOF || errors.Is(err, io.ErrUnexpectedEOF) {
			return nil, errNoEnd
		}
		if err != nil {
			return nil, fmt.Errorf("not a record: %w", err)
		}
		return token, nil
	}
	token, err := next()
	if err != nil {
		return found, err
	}
	if token != json.Delim('{') {
		return found, errors.New("not a record: expected a JSON object")
	}
	found = members{text: map[string]string{}, null: map[string]bool{}}
	for {
		token, err := next()
		if err != nil {
			return found, err
		}
		name, isName := token.(string)
		if !isName {
			break // the closing brace
		}
		if !slices.Contains(allowed, name) {
			return found, unknownName(name, found)
		}
		if _, twice := found.text[name]; twice {
			return found, fmt.Errorf("not a record: duplicate field %q", name)
		}
		found.names = append(found.names, name)
		rest := bytes.TrimLeft(text[decoder.InputOffset():], ": \t\r\n")
		nested := name == "value" && len(rest) > 0 && (rest[0] == '[' || rest[0] == '{')
		if nested || name == "more" || name == "metadata" || slices.Contains(typeNames, name) {
			var raw json.RawMessage
			if err := decoder.Decode(&raw); err != nil {
				return found, fmt.Errorf("not a record: %w", err)
			}
			found.text[name], found.nested = string(raw), found.nested || nested
			continue
		}
		if token, err = next(); err != nil {
			return found, err
		}
		if token == nil {
			found.null[name] = true
			continue
		}
		if found.text[name], err = textOf(name, token); err != nil {
			return found, err
		}
	}
	if _, err := decoder.Token(); err != io.EOF {
		return found, errors.New("more than one JSON value")
	}
	if found.nested && typeNamed(found.text["type"]) == collection.None {
		_, err = textOf("value", nil)
	}
	return found, err
}

// unknownName knows what kvctl scan prints.
func unknownName(name string, before members) error {
	_, hasValue := before.text["value"]
	_, hasBytes := before.text["value_base64"]
	if name == "version" && (hasValue || hasBytes) {
		return textfile.Errorf("use kvctl export to create input for kvctl import", "not a record: unknown field %q; this looks like the output of kvctl scan", name)
	}
	return fmt.Errorf("not a record: unknown field %q; valid fields are %s", name, strings.Join(ownNames, ", "))
}

// textOf is the content of a member. A number is not taken for text: which digits its
// text would have is for its owner to say.
func textOf(name string, token json.Token) (string, error) {
	number, isNumber := token.(json.Number)
	content, isText := token.(string)
	switch {
	case slices.Contains(numbers, name) && isNumber:
		return number.String(), nil
	case slices.Contains(numbers, name):
		return "", textfile.Errorf(fmt.Sprintf("jq -c '.%s |= tonumber' FILE | kvctl import -", name), "not a record: %q is not a number", name)
	case isText:
		return content, nil
	}
	return "", textfile.Errorf(fmt.Sprintf("jq -c '.%s |= tostring' FILE | kvctl import -", name), "not a record: %q is not a string", name)
}
