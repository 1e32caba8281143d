package wrongport

import (
	"bufio"
	"errors"
	"fmt"
	"io"
)

// maxPieces bounds the lines or frames that are read to find requests.
const maxPieces = 256

const plainText = "text/plain; charset=utf-8"

func answerHTTP1(_ io.Reader, out io.Writer, lineFor func(Protocol) string) error {
	line := lineFor(HTTP)
	const head = "HTTP/1.1 400 Bad Request\r\nConnection: close\r\nCache-Control: no-store\r\nX-Content-Type-Options: nosniff\r\n"
	_, err := fmt.Fprintf(out, head+"Content-Type: %s\r\nContent-Length: %d\r\n\r\n%s\n", plainText, len(line)+1, line)
	return err
}

// answerRedis fails every command, because libraries ignore the errors of the commands that they send
// first. It takes each line that begins with an asterisk for a command. A value can look like that too,
// which only causes one more error.
func answerRedis(in io.Reader, out io.Writer, lineFor func(Protocol) string) error {
	line := lineFor(Redis)
	lines := bufio.NewReader(in)
	for range maxPieces {
		piece, err := lines.ReadSlice('\n')
		if err != nil && !errors.Is(err, bufio.ErrBufferFull) {
			return err
		}
		if piece[0] != '*' {
			continue
		}
		if _, err := fmt.Fprintf(out, "-ERR %s\r\n", line); err != nil {
			return err
		}
	}
	return nil
}
