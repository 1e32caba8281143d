package etcddiff

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strings"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
)

// Exchange is a request and its outcome, without what may differ between servers.
type Exchange struct {
	// Call is the name of a gRPC method, or the path of the gateway.
	Call      string
	Request   proto.Message
	Responses []proto.Message
	// Refusal has the code and the text of the server's error.
	Refusal string
	// Err says what no correct server does, such as not answering.
	Err error
}

// Digest returns a short checksum of the exchange.
func (e Exchange) Digest() string { return e.Sum()[:4] }

// Sum returns a checksum that differs whenever exchanges do.
func (e Exchange) Sum() string {
	sum := sha256.New()
	fmt.Fprintf(sum, "%q %q", e.Call, e.Refusal)
	for _, m := range append([]proto.Message{e.Request}, e.Responses...) {
		data, _ := proto.MarshalOptions{Deterministic: true}.Marshal(m) // It fails only for invalid strings.
		fmt.Fprintf(sum, " %d ", len(data))
		sum.Write(data)
	}
	return hex.EncodeToString(sum.Sum(nil))
}

// Asked describes the request.
func (e Exchange) Asked() string {
	return e.Call + " " + excerpt(prototext.MarshalOptions{}.Format(e.Request), 0)
}

// Answered describes the outcome, around the first place where it differs from another.
func (e Exchange) Answered(other Exchange) string {
	mine, theirs := e.outcome(), other.outcome()
	same := 0
	for same < min(len(mine), len(theirs)) && mine[same] == theirs[same] {
		same++
	}
	return excerpt(mine, same)
}

func (e Exchange) outcome() string {
	var text strings.Builder
	for _, m := range e.Responses {
		fmt.Fprintf(&text, "{%s} ", prototext.MarshalOptions{}.Format(m))
	}
	text.WriteString(e.Refusal)
	if e.Err != nil {
		fmt.Fprint(&text, " failed: ", e.Err)
	}
	return text.String()
}

func excerpt(text string, around int) string {
	const reach = 1500
	from := max(around-reach, 0)
	to := min(from+2*reach, len(text))
	if to-from == len(text) {
		return text
	}
	return fmt.Sprintf("(bytes %d to %d of %d) %s", from, to, len(text), text[from:to])
}
