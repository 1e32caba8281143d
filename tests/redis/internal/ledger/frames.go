package ledger

import (
	"bufio"
	"bytes"
	"io"
	"strconv"
)

// forward copies RESP values until either side fails, and shows each to observe before it is sent.
func forward(to io.WriteCloser, from io.Reader, observe func([]byte)) {
	defer to.Close()
	r, w := bufio.NewReader(from), bufio.NewWriter(to)
	var value bytes.Buffer
	for ; readValue(r, &value) == nil; value.Reset() {
		observe(value.Bytes())
		if _, err := w.Write(value.Bytes()); err != nil || r.Buffered() == 0 && w.Flush() != nil {
			return
		}
	}
}

// readValue appends the encoding of one RESP2 or RESP3 value to a buffer.
func readValue(r *bufio.Reader, into *bytes.Buffer) error {
	for missing := 1; missing > 0; missing-- {
		line, err := r.ReadBytes('\n')
		if err != nil {
			return err
		}
		into.Write(line)
		length, err := strconv.Atoi(string(bytes.TrimSpace(line[1:])))
		if err != nil || length < 0 {
			continue // The line is the whole element.
		}
		switch line[0] {
		case '*', '~', '>':
			missing += length
		case '%':
			missing += 2 * length
		case '$', '=', '!':
			if _, err := io.CopyN(into, r, int64(length+len("\r\n"))); err != nil {
				return err
			}
		}
	}
	return nil
}
