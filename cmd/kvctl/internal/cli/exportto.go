package cli

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"
)

// exportFormat is the number in the first line of an export's file.
const exportFormat = 1

// destination is where the lines of an export go.
type destination interface {
	io.Writer
	// end is called once: with the number of records when all are written, or with the
	// error that kept the rest away. It returns that error, or its own.
	end(records int, err error) error
}

// exportStream is standard output.
type exportStream struct {
	*bufio.Writer
	ctx context.Context
	// marked says that an early end must show: in a pipe nobody hears the exit code.
	marked bool
}

func newExportStream(ctx context.Context, out *Printer) *exportStream {
	return &exportStream{bufio.NewWriterSize(out.stdout, 64<<10), ctx, !isTerminal(out.stdout)}
}

// writeEarlyEnd writes the last line of an incomplete export. The line has no closing brace, so
// that no reader takes it for a record, or the records before it for all there are.
func writeEarlyEnd(w io.Writer, records int, cause error) error {
	mark := object{{"export ended early", textOf(cause)}}
	if partial, is := errors.AsType[*partialError](cause); is {
		mark = append(mark, partial.member(), member{"records", records})
	}
	line, err := mark.MarshalJSON()
	if err == nil {
		_, err = w.Write(append(line[:len(line)-1], '\n'))
	}
	return err
}

func (s *exportStream) end(records int, err error) error {
	var marking error
	if err != nil && s.marked {
		cause := err
		if errors.Is(context.Cause(s.ctx), errInterrupted) {
			cause = errInterrupted
		}
		marking = writeEarlyEnd(s, records, cause)
	}
	return scanOutcome(err, cmp.Or(marking, s.Flush()))
}

// exportFile is --file: a first line that says what it is, and a last one that says how
// many records it has.
type exportFile struct{ *wholeFile }

func createExportFile(name, clusterID string, keys object) (*exportFile, error) {
	file, err := createWhole(name)
	if err != nil {
		return nil, usageErrorf("omit --file to write to standard output", "--file: %w", err)
	}
	about := object{{"format", exportFormat}, {"time", time.Now().UTC().Format(time.RFC3339)}}
	if clusterID != "" {
		about = append(about, member{"cluster", clusterID})
	}
	f := &exportFile{file}
	if err := f.line(object{{"export", append(about, keys...)}}); err != nil {
		return nil, errors.Join(err, file.discard())
	}
	return f, nil
}

func (f *exportFile) line(o object) error {
	text, err := o.MarshalJSON()
	if err != nil {
		return err
	}
	_, err = f.Write(append(text, '\n'))
	return err
}

func (f *exportFile) end(records int, reading error) error {
	err := reading
	if reading == nil {
		err = f.line(object{{"end", object{{"records", records}}}})
	} else if isPartial(reading) {
		err = writeEarlyEnd(f, records, reading)
	}
	if err != nil {
		return errors.Join(fmt.Errorf("nothing was written to %s: %w", f.path, err), f.discard())
	}
	return scanOutcome(reading, f.commit())
}
