package console

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/internal/kverr"
)

const (
	// maxFormBytes leaves room for a value of maxEditBytes in hex.
	maxFormBytes = 1 << 20
	// A browser must send each formStepBytes of a form within formStepTimeout.
	formStepBytes   = 128 << 10
	formStepTimeout = 10 * time.Second
	// escapedSize is how many bytes one byte of a key or a value can become on a page.
	escapedSize = 6
)

// readForm reads the body of a POST, after which field returns its fields.
func (r *request) readForm() error {
	wait := r.opts.Executor.Memory().NewWait(clientmem.Interrupt(http.NewResponseController(r.w).SetReadDeadline), r.memory)
	defer wait.End()
	r.Body = http.MaxBytesReader(r.w, &chargedBody{ReadCloser: r.Body, request: r, wait: wait}, maxFormBytes)
	err := r.ParseMultipartForm(maxFormBytes) // with this limit, nothing goes to a temporary file
	if _, is := errors.AsType[*http.MaxBytesError](err); is {
		return kverr.New(kverr.TooLarge, "the form exceeds the limit of %s; use kvctl put for large values", humanize.IBytes(maxFormBytes))
	}
	if refusal, is := errors.AsType[*kverr.Error](err); is {
		return refusal
	}
	if err != nil {
		return kverr.New(kverr.Invalid, "the form is incomplete or malformed: %.200v", err)
	}
	return nil
}

func (r *request) field(name string) string { return r.PostForm.Get(name) }

// chargedBody charges what has arrived, not what the browser has announced.
type chargedBody struct {
	io.ReadCloser
	request        *request
	wait           *clientmem.Wait
	read, nextStep int
}

func (b *chargedBody) Read(p []byte) (int, error) {
	if b.read >= b.nextStep {
		b.nextStep = b.read + formStepBytes
		_ = http.NewResponseController(b.request.w).SetReadDeadline(time.Now().Add(formStepTimeout)) // if it fails, so does the read
	}
	b.wait.Begin()
	n, err := b.ReadCloser.Read(p)
	b.read += n
	if refusal := b.request.memory.Reserve(2 * n); refusal != nil { // the parser copies each field
		return 0, refusal
	}
	return n, err
}

// chargeText accounts for keys or values that the page is going to show.
func (r *request) chargeText(bytes int) error { return r.memory.Reserve(escapedSize * bytes) }

// newFormID names one rendering of a form, so that a repeated submit can be recognized. It is not a
// secret: UI3 does not depend on it.
func (c *Console) newFormID() string {
	return fmt.Sprintf("%x-%x", c.now().UnixMicro(), c.forms.Add(1))
}

// formID returns what newFormID gave the submitted form.
func (r *request) formID() (string, error) {
	id := r.field("form")
	if id == "" || len(id) > 64 {
		return "", kverr.New(kverr.Invalid, "the form has no valid id; reload the page")
	}
	return id, nil
}
