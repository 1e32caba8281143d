package cli

import (
	"cmp"
	"context"
	"errors"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/ndjson"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/textfile"
)

// textInput is a file or standard input, as text in UTF-8.
type textInput struct {
	*textfile.Reader
	io.Closer
	name  string
	size  int64 // of the text; -1 when nobody knows it
	again bool  // it can be opened once more, and has the same text then
}

// openText opens a file, or standard input for "-". Every verb that reads text does so
// here; values are read byte for byte instead.
func openText(ctx context.Context, stdin io.Reader, name, encoding string) (*textInput, error) {
	in := &textInput{name: name, size: -1, Closer: io.NopCloser(nil)}
	from := stdin
	if name == "-" {
		in.name = "standard input"
	} else {
		file, err := os.Open(name)
		if err != nil {
			return nil, exit.Usagef("", "%w", err)
		}
		info, err := file.Stat()
		if err != nil || info.IsDir() {
			file.Close()
			return nil, exit.Usagef("", "%s is not a readable file", name)
		}
		from, in.Closer = file, file
		if in.again = info.Mode().IsRegular(); in.again {
			in.size = info.Size()
		}
	}
	text, err := textfile.NewReader(interruptible(ctx, from), encoding)
	if err != nil {
		in.Close()
		return nil, inputError(inFile(in.name, err), "")
	}
	if in.Reader = text; !text.AsStored {
		in.size = -1
	}
	return in, nil
}

func registerEncoding(cmd *cobra.Command, encoding *string) {
	cmd.Flags().StringVar(encoding, "encoding", "", "character encoding of the input, such as windows-1252 (default UTF-8 or UTF-16)")
	cmdline.RefuseEmpty(cmd.Flags(), "encoding", "omit --encoding for UTF-8 and UTF-16")
	cmdline.Complete(cmd, "encoding", []string{"windows-1252", "iso-8859-15", "shift_jis", "gbk"})
}

// isInputError reports whether the text that was read is the cause.
func isInputError(err error) bool {
	return errors.As(err, new(*textfile.Error)) || errors.As(err, new(*ndjson.LineError)) || errors.As(err, new(*ndjson.IncompleteError))
}

// inputError gives a fault of the input the exit code of bad input, and the way out that
// belongs to it, or else the hint.
func inputError(err error, hint string) error {
	if !isInputError(err) {
		return err
	}
	if told := (*textfile.Error)(nil); errors.As(err, &told) {
		hint = cmp.Or(told.Fix, hint)
	}
	return exit.Usagef(hint, "%w", err)
}
