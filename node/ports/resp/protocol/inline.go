package protocol

import (
	"bytes"
	"encoding/hex"
	"strings"
)

const spaces = " \t\r\n\v\f"

// splitWords splits a typed line into arguments, with the quoting rules of redis-cli.
func splitWords(line []byte) (words [][]byte, err error) {
	for {
		if line = bytes.TrimLeft(line, spaces); len(line) == 0 {
			return words, nil
		}
		end := bytes.IndexAny(line, spaces+`"'`)
		if end < 0 {
			end = len(line)
		}
		word := append([]byte{}, line[:end]...)
		if line = line[end:]; len(line) > 0 && !isSpace(line[0]) {
			if word, line, err = appendQuoted(word, line); err != nil {
				return nil, err
			}
		}
		words = append(words, word)
	}
}

func isSpace(c byte) bool { return strings.IndexByte(spaces, c) >= 0 }

// appendQuoted decodes the quoted text at the start of line, which must end its word.
func appendQuoted(word, line []byte) (decoded, rest []byte, err error) {
	quote := line[0]
	for line = line[1:]; len(line) > 0 && line[0] != quote; {
		c, size := unescape(line, quote)
		word, line = append(word, c), line[size:]
	}
	if len(line) == 0 || len(line) > 1 && !isSpace(line[1]) {
		return nil, nil, violation("unbalanced quotes in request")
	}
	return word, line[1:], nil
}

// unescape returns the first character of quoted text and how many bytes encode it.
func unescape(text []byte, quote byte) (c byte, size int) {
	if len(text) < 2 || text[0] != '\\' || quote == '\'' && text[1] != '\'' {
		return text[0], 1
	}
	if len(text) >= 4 && text[1] == 'x' {
		if b, err := hex.AppendDecode(nil, text[2:4]); err == nil {
			return b[0], 4
		}
	}
	if i := strings.IndexByte("nrtba", text[1]); i >= 0 {
		return "\n\r\t\b\a"[i], 2
	}
	return text[1], 2
}
