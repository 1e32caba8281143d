package command

import (
	"bytes"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
)

// Error replies that clients and their tests compare with those of Redis.
var (
	ErrSyntax     = protocol.Errorf("ERR syntax error")
	ErrNotInteger = protocol.Errorf("ERR value is not an integer or out of range")
	ErrCrossSlot  = protocol.Errorf("CROSSSLOT Keys in request don't hash to the same slot")
	ErrWrongType  = protocol.Errorf("WRONGTYPE Operation against a key holding the wrong kind of value")
	errIncomplete = protocol.Errorf("WRONGTYPE %v", wire.ErrIncompleteCollection)

	errOverflow   = protocol.Errorf("ERR increment or decrement would overflow")
	errResultLost = protocol.Errorf("APPLIED the command was applied, but its result was too large to keep across a leader change")
)

// WrongArity is the reply to a request with too few or too many arguments.
func WrongArity(name string) protocol.Value {
	return protocol.Errorf("ERR wrong number of arguments for '%s' command", name)
}

// Quotable returns the part of an argument that Redis repeats in an error, which ends before a NUL.
func Quotable(arg []byte) []byte {
	quotable, _, _ := bytes.Cut(arg, []byte{0})
	return quotable
}

func (env *Env) errTooLong() protocol.Value {
	return protocol.Errorf("ERR string exceeds maximum allowed size of %d bytes (--max-value-bytes)", env.MaxValueBytes())
}

// CodeTooLarge is the code of a command that Redis would run, but that exceeds a limit. It is not ERR, which
// phpredis returns as false instead of throwing it.
const CodeTooLarge = "TOOLARGE"

// TooLarge returns an error reply with CodeTooLarge.
func TooLarge(format string, args ...any) protocol.Value {
	return protocol.Errorf(CodeTooLarge+" "+format, args...)
}

// Failure is the reply for an error of the executor.
func Failure(err error) protocol.Value { return failure(wire.ErrorToProto(err)) }

// failure chooses the error code. Clients retry TRYAGAIN by themselves, and RESP has no request ids, so
// it is only for commands that were certainly not applied.
func failure(e *kvv1.Error) protocol.Value {
	code := "ERR"
	if kverr.Kind(e.Kind).Transient() {
		code = "TRYAGAIN"
	}
	switch kverr.Kind(e.Kind) {
	case kverr.OutcomeUnknown:
		return protocol.Errorf("OUTCOMEUNKNOWN the command may or may not have been applied: %s", e.Message)
	case kverr.NotANumber:
		return ErrNotInteger
	case kverr.WrongType:
		if e.IncompleteCollection {
			return errIncomplete
		}
		return ErrWrongType
	case kverr.Overflow:
		return errOverflow
	case kverr.TxnTooLarge:
		return TooLarge("%s; send fewer keys or elements at a time", e.Message)
	case kverr.TooLarge:
		code = CodeTooLarge
	case kverr.NotInitialized, kverr.Expired:
		code = "TRYAGAIN"
	case kverr.WrongCluster: // as from a former Redis master, after which many clients reconnect
		code = "READONLY"
	case kverr.NoSpace:
		code = "OOM"
	case kverr.Denied:
		code = "NOPERM"
	case kverr.Unauthenticated:
		code = "NOAUTH"
	}
	return protocol.Errorf("%s %s", code, e.Message)
}

// Refused reports whether an answer is an error. A condition that does not hold is a result.
func Refused(a *kvv1.Answer) bool {
	return a.Error != nil && a.Error.Kind != kvv1.ErrorKind_ERROR_KIND_CONDITION_FAILED
}

// IsTransient reports whether a reply says that its command was not applied and may succeed later.
func IsTransient(reply protocol.Value) bool {
	return reply.IsError() && bytes.HasPrefix(reply.Text, []byte("TRYAGAIN "))
}

// IsTooLarge reports whether a reply has CodeTooLarge.
func IsTooLarge(reply protocol.Value) bool {
	return reply.IsError() && bytes.HasPrefix(reply.Text, []byte(CodeTooLarge+" "))
}

// IsIncomplete reports whether a reply refuses a collection that a restore or an import is writing.
func IsIncomplete(reply protocol.Value) bool {
	return reply.IsError() && bytes.Equal(reply.Text, errIncomplete.Text)
}

// IsWrongType reports whether a reply refuses a key for its type, or as an incomplete collection.
func IsWrongType(reply protocol.Value) bool {
	return reply.IsError() && bytes.HasPrefix(reply.Text, []byte("WRONGTYPE "))
}
