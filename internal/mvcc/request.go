package mvcc

// Request is one command on a namespace. Its response always has the current Revision.
type Request interface {
	coded
	kind() kind
	// Effect says whether the request writes, and whether it can add data.
	Effect() Effect
	// run may change the namespace only after its last chance to return a refusal.
	run(*store) (Response, error)
}

// Effect is the most that a request can do to a namespace.
type Effect uint8

// The effects, from the most harmless.
const (
	Reads Effect = iota
	// Removes is for all writes that must work when space is short.
	Removes
	Adds
)

type kind uint8

// The numbers are on disk.
const (
	kindRange kind = iota + 1
	kindPut
	kindDelete
	kindTxn
	kindScan
	kindEvents
	kindCompact
	kindGrant
	kindRevoke
	kindGetLease
	kindListLeases
	kindStep
	kindStatus
	kindCreate
	kindSetLimits
	kindDuringImport
	kindImport
	kindFinishImport
)

func newRequest[T any, P interface {
	*T
	Request
}]() Request {
	return P(new(T))
}

var requests = map[kind]func() Request{
	kindRange:        newRequest[Range],
	kindPut:          newRequest[Put],
	kindDelete:       newRequest[Delete],
	kindTxn:          newRequest[Txn],
	kindScan:         newRequest[Scan],
	kindEvents:       newRequest[Events],
	kindCompact:      newRequest[Compact],
	kindGrant:        newRequest[Grant],
	kindRevoke:       newRequest[Revoke],
	kindGetLease:     newRequest[GetLease],
	kindListLeases:   newRequest[ListLeases],
	kindStep:         newRequest[Step],
	kindStatus:       newRequest[Status],
	kindCreate:       newRequest[Create],
	kindSetLimits:    newRequest[SetLimits],
	kindDuringImport: newRequest[DuringImport],
	kindImport:       newRequest[Import],
	kindFinishImport: newRequest[FinishImport],
}

// codeRequest codes a request after its kind. A decoder accepts only the kinds up to last.
func codeRequest(r *Request, c *codec, last kind) {
	var k kind
	if !c.decodes {
		k = (*r).kind()
	}
	codeEnum(c, &k)
	if c.decodes {
		if requests[k] == nil || k > last {
			c.fail()
			return
		}
		*r = requests[k]()
	}
	(*r).code(c)
}

type envelope struct{ Request }

func (e *envelope) code(c *codec) { codeRequest(&e.Request, c, kindFinishImport) }

// EncodeRequest returns the form of a request in the log.
func EncodeRequest(r Request) []byte { return encode(&envelope{r}, 256) }

// DecodeRequest is the inverse of EncodeRequest. The request aliases b.
func DecodeRequest(b []byte) (Request, error) {
	var e envelope
	if !decode(b, &e) {
		return nil, ErrMalformed
	}
	return e.Request, nil
}
