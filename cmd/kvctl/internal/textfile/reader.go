package textfile

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/klauspost/compress/zstd"
	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/htmlindex"
	"golang.org/x/text/encoding/ianaindex"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/encoding/unicode/utf32"

	"github.com/ringfort/ringfort/internal/bounded"
)

// maxWindow bounds the memory that a zstd file may ask for. It is the bound of the
// zstd command, too.
const maxWindow = 128 << 20

// Reader reads the text of a file.
type Reader struct {
	text io.Reader
	// AsStored says that the text has the bytes of the file, but for a byte-order
	// mark, so that its size is known.
	AsStored bool
}

// Read implements io.Reader.
func (r *Reader) Read(p []byte) (int, error) { return r.text.Read(p) }

// NewReader looks at the first bytes of a file, and waits for no more than four. The
// encoding is that of text without a byte-order mark, by its name in the registry of
// IANA or on the web; "" is UTF-8, or UTF-16 where the first letters are of it.
//
// Errors of the file, here and in Read, are of type *Error.
func NewReader(file io.Reader, encodingName string) (*Reader, error) {
	chosen, err := encodingOf(encodingName)
	if err != nil {
		return nil, err
	}
	from := bufio.NewReaderSize(file, 64<<10)
	unpacked, err := unpack(from)
	if err != nil {
		return nil, err
	}
	if unpacked != nil {
		from = bufio.NewReaderSize(unpacked, 64<<10)
	}
	head, err := peek(from)
	if err != nil {
		return nil, err
	}
	if mark, found := encodingAtStart(head); mark > 0 || found != nil {
		chosen = found
		if _, err := from.Discard(mark); err != nil {
			return nil, err
		}
	}
	r := &Reader{text: from, AsStored: unpacked == nil && chosen == nil}
	if chosen != nil {
		r.text = &strict{from: chosen.NewDecoder().Reader(from)}
	}
	r.text = &lineEnds{from: bufio.NewReaderSize(r.text, 64<<10)}
	return r, nil
}

// ReadFile returns the text of a small file. The size limit applies after decompression.
func ReadFile(name string) ([]byte, error) {
	file, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	text, err := NewReader(file, "")
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	data, err := bounded.ReadAll(text, bounded.Small)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return data, nil
}

// peek returns the first four bytes, or those that there are.
func peek(from *bufio.Reader) ([]byte, error) {
	head, err := from.Peek(4)
	if err == io.EOF {
		err = nil
	}
	return head, err
}

func encodingOf(name string) (encoding.Encoding, error) {
	if name == "" || strings.EqualFold(name, "utf-8") || strings.EqualFold(name, "utf8") {
		return nil, nil
	}
	// The web takes ISO 8859-1 for windows-1252, which IANA tells apart.
	if found, err := ianaindex.IANA.Encoding(name); err == nil && found != nil {
		return found, nil
	}
	found, err := htmlindex.Get(name)
	if err != nil {
		return nil, Errorf("use an IANA or WHATWG encoding name, such as windows-1252, iso-8859-15, shift_jis or gbk", "--encoding: unknown encoding %q", name)
	}
	return found, nil
}

// encodingAtStart knows an encoding by its byte-order mark, whose size it returns, or
// UTF-16 by two letters with their zero bytes. It is nil for UTF-8.
func encodingAtStart(head []byte) (mark int, found encoding.Encoding) {
	littleEndian := unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM)
	bigEndian := unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM)
	switch {
	case bytes.HasPrefix(head, []byte("\xef\xbb\xbf")):
		return 3, nil
	case bytes.HasPrefix(head, []byte("\xff\xfe\x00\x00")):
		return 4, utf32.UTF32(utf32.LittleEndian, utf32.IgnoreBOM)
	case bytes.HasPrefix(head, []byte("\x00\x00\xfe\xff")):
		return 4, utf32.UTF32(utf32.BigEndian, utf32.IgnoreBOM)
	case bytes.HasPrefix(head, []byte("\xff\xfe")):
		return 2, littleEndian
	case bytes.HasPrefix(head, []byte("\xfe\xff")):
		return 2, bigEndian
	case len(head) < 4:
	case head[0] != 0 && head[1] == 0 && head[2] != 0 && head[3] == 0:
		return 0, littleEndian
	case head[0] == 0 && head[1] != 0 && head[2] == 0 && head[3] != 0:
		return 0, bigEndian
	}
	return 0, nil
}

// foreign are files that are no text, by their first bytes.
var foreign = []struct{ head, what, fix string }{
	{"\xfd7zXZ\x00", "compressed with xz", "decompress it first: xzcat FILE | kvctl … -"},
	{"BZh91AY&SY", "compressed with bzip2", "decompress it first: bzcat FILE | kvctl … -"},
	{"\x04\x22\x4d\x18", "compressed with lz4", "decompress it first: lz4cat FILE | kvctl … -"},
	{"PK\x03\x04", "a ZIP archive or a spreadsheet", "save a spreadsheet as CSV (UTF-8), or extract the archive"},
	{"REDIS00", "a Redis RDB snapshot", "see docs/develop/import.md for how to import keys from Redis"},
}

// unpack returns nil for what is not packed.
func unpack(from *bufio.Reader) (io.Reader, error) {
	head, err := peek(from)
	if err != nil || len(head) < 4 {
		return nil, err
	}
	skippable := head[0]&0xf0 == 0x50 && string(head[1:]) == "\x2a\x4d\x18"
	switch {
	case bytes.HasPrefix(head, []byte("\x1f\x8b")):
		unpacked, err := gzip.NewReader(from)
		return packed{unpacked, "gzip"}, packError("gzip", err)
	case string(head) == "\x28\xb5\x2f\xfd" || skippable:
		// One decoder at a time starts no goroutines, so that nobody has to close it.
		unpacked, err := zstd.NewReader(from, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxWindow))
		return packed{unpacked, "zstd"}, packError("zstd", err)
	}
	for _, f := range foreign {
		if f.head[:4] != string(head) {
			continue // without waiting for more than four bytes
		}
		if longer, _ := from.Peek(len(f.head)); string(longer) == f.head {
			return nil, Errorf(f.fix, "the file is not text: it is %s", f.what)
		}
	}
	return nil, nil
}

// packed says of errors that they are of the packing.
type packed struct {
	from io.Reader
	by   string
}

func (p packed) Read(b []byte) (int, error) {
	n, err := p.from.Read(b)
	return n, packError(p.by, err)
}

func packError(by string, err error) error {
	switch {
	case err == nil, err == io.EOF:
		return err
	case errors.Is(err, io.ErrUnexpectedEOF):
		return Errorf("create or copy the file again", "the %s file is truncated", by)
	case errors.Is(err, zstd.ErrWindowSizeExceeded), errors.Is(err, zstd.ErrWindowSizeTooSmall):
		return Errorf("decompress it first: zstdcat --long=31 FILE | kvctl … -", "the zstd file needs more than %d MiB of memory to decompress", maxWindow>>20)
	case errors.Is(err, gzip.ErrHeader), errors.Is(err, gzip.ErrChecksum), errors.Is(err, zstd.ErrCRCMismatch):
		return Errorf("create or copy the file again", "the %s file is damaged", by)
	}
	return err // of what the file was read from, an interrupt for instance
}

// strict refuses U+FFFD, which decoders give for what they cannot read.
type strict struct {
	from    io.Reader
	matched int // bytes of U+FFFD that were read last
}

func (s *strict) Read(p []byte) (int, error) {
	const replacement = "\uFFFD"
	n, err := s.from.Read(p)
	for i, c := range p[:n] {
		switch {
		case c == replacement[s.matched]:
			s.matched++
		case c == replacement[0]:
			s.matched = 1
		default:
			s.matched = 0
		}
		if s.matched == len(replacement) {
			s.matched = 0
			return max(0, i+1-len(replacement)), Errorf("if the file uses a different encoding, specify it with --encoding",
				"a character is not valid in the file's encoding, or was already replaced with U+FFFD")
		}
	}
	return n, err
}

// lineEnds turns each \r into \n in text whose first line ends with a bare \r.
type lineEnds struct {
	from        *bufio.Reader
	known, bare bool
	afterReturn bool
}

func (l *lineEnds) Read(p []byte) (int, error) {
	n, err := l.from.Read(p)
	if end := bytes.IndexAny(p[:n], "\r\n"); !l.known && end >= 0 {
		behind := p[end+1 : n]
		if len(behind) == 0 && p[end] == '\r' {
			behind, _ = l.from.Peek(1) // its error comes again with the next Read
		}
		l.known, l.bare = true, p[end] == '\r' && !bytes.HasPrefix(behind, []byte("\n"))
	}
	if !l.bare {
		return n, err
	}
	kept := p[:0]
	for _, c := range p[:n] {
		if c != '\n' || !l.afterReturn {
			kept = append(kept, c)
		}
		if l.afterReturn = c == '\r'; l.afterReturn {
			kept[len(kept)-1] = '\n'
		}
	}
	return len(kept), err
}
