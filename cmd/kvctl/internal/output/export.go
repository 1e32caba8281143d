package output

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
)

// exportFormat is the number in the first line of an export's file.
const exportFormat = 1

// Export is where the lines of an export go.
type Export interface {
	io.Writer
	// End is called once: with the number of records when all are written, or with the
	// error that kept the rest away. It returns that error, or its own.
	End(records int, err error) error
}

// ExportStream is standard output.
type ExportStream struct {
	*bufio.Writer
	ctx context.Context
	// marked says that an early end must show: in a pipe nobody hears the exit code.
	marked bool
}

// NewExportStream starts an export to standard output.
func NewExportStream(ctx context.Context, out *Printer) *ExportStream {
	return &ExportStream{bufio.NewWriterSize(out.Stdout, 64<<10), ctx, !IsTerminal(out.Stdout)}
}

// writeEarlyEnd writes the last line of an incomplete export. The line has no closing brace, so
// that no reader takes it for a record, or the records before it for all there are.
func writeEarlyEnd(w io.Writer, records int, cause error) error {
	mark := Object{{"export ended early", exit.Message(cause)}}
	if partial, is := errors.AsType[*PartialError](cause); is {
		mark = append(mark, partial.Member(), Member{"records", records})
	}
	line, err := mark.MarshalJSON()
	if err == nil {
		_, err = w.Write(append(line[:len(line)-1], '\n'))
	}
	return err
}

// End implements Export.
func (s *ExportStream) End(records int, err error) error {
	var marking error
	if err != nil && s.marked {
		cause := err
		if errors.Is(context.Cause(s.ctx), exit.ErrInterrupted) {
			cause = exit.ErrInterrupted
		}
		marking = writeEarlyEnd(s, records, cause)
	}
	return ScanOutcome(err, cmp.Or(marking, s.Flush()))
}

// ExportFile is --file: a first line that says what it is, and a last one that says how
// many records it has.
type ExportFile struct{ *File }

// CreateExportFile starts an export to a file. keys describes the selection in its first line.
func CreateExportFile(name, clusterID string, keys Object) (*ExportFile, error) {
	file, err := CreateFile(name)
	if err != nil {
		return nil, exit.Usagef("omit --file to write to standard output", "--file: %w", err)
	}
	about := Object{{"format", exportFormat}, {"time", time.Now().UTC().Format(time.RFC3339)}}
	if clusterID != "" {
		about = append(about, Member{"cluster", clusterID})
	}
	f := &ExportFile{file}
	if err := f.line(Object{{"export", append(about, keys...)}}); err != nil {
		return nil, errors.Join(err, file.Discard())
	}
	return f, nil
}

func (f *ExportFile) line(o Object) error {
	text, err := o.MarshalJSON()
	if err != nil {
		return err
	}
	_, err = f.Write(append(text, '\n'))
	return err
}

// End implements Export.
func (f *ExportFile) End(records int, reading error) error {
	err := reading
	if reading == nil {
		err = f.line(Object{{"end", Object{{"records", records}}}})
	} else if IsPartial(reading) {
		err = writeEarlyEnd(f, records, reading)
	}
	if err != nil {
		return errors.Join(fmt.Errorf("nothing was written to %s: %w", f.path, err), f.Discard())
	}
	return ScanOutcome(reading, f.Commit())
}
