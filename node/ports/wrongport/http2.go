package wrongport

import (
	"bytes"
	"encoding/base64"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
)

// These are the defaults of HTTP/2.
const (
	maxFrameBytes    = 16 << 10
	headerTableBytes = 4 << 10
)

// handshakeDelay lets a gRPC client with several addresses choose another one. It tries the next address
// every 250 ms, and keeps the first that completes the handshake.
const handshakeDelay = 700 * time.Millisecond

// answerHTTP2 completes the handshake and fails every call, since gRPC shows no text from a failed handshake.
func answerHTTP2(in io.Reader, out io.Writer, lineFor func(Protocol) string) error {
	if _, err := io.CopyN(io.Discard, in, int64(len(http2.ClientPreface))); err != nil {
		return err
	}
	time.Sleep(handshakeDelay)
	frames := http2.NewFramer(out, in)
	frames.SetMaxReadFrameSize(maxFrameBytes)
	frames.MaxHeaderListSize, frames.ReadMetaHeaders = maxFrameBytes, hpack.NewDecoder(headerTableBytes, nil)
	err := frames.WriteSettings()
	for i := 0; i < maxPieces && err == nil; i++ {
		err = answerFrame(frames, lineFor)
	}
	return err
}

func answerFrame(frames *http2.Framer, lineFor func(Protocol) string) error {
	frame, err := frames.ReadFrame()
	if err != nil {
		return err
	}
	switch frame := frame.(type) {
	case *http2.SettingsFrame:
		if !frame.IsAck() {
			return frames.WriteSettingsAck()
		}
	case *http2.MetaHeadersFrame:
		if slices.ContainsFunc(frame.Fields, announcesGRPC) {
			return failCall(frames, frame.StreamID, lineFor(OfMethod(frame.PseudoValue("path"))))
		}
		return failRequest(frames, frame.StreamID)
	}
	return nil
}

func announcesGRPC(f hpack.HeaderField) bool {
	return f.Name == "content-type" && strings.HasPrefix(f.Value, "application/grpc")
}

// failCall sends a status whose details tell the Go client that nothing was applied, so that it tries
// its other endpoints.
func failCall(frames *http2.Framer, stream uint32, line string) error {
	failure := status.Convert(wire.StatusFromError(kverr.New(kverr.Unavailable, "%s", line)))
	details, err := proto.Marshal(failure.Proto())
	if err != nil {
		return err
	}
	return frames.WriteHeaders(http2.HeadersFrameParam{StreamID: stream, EndHeaders: true, EndStream: true, BlockFragment: encodeHeaders(
		":status", "200",
		"content-type", "application/grpc",
		"grpc-status", strconv.Itoa(int(failure.Code())),
		"grpc-message", line,
		"grpc-status-details-bin", base64.RawStdEncoding.EncodeToString(details),
	)})
}

// failRequest answers an HTTP/2 client other than gRPC, which would take the status 200 of a failed call
// for a success.
func failRequest(frames *http2.Framer, stream uint32) error {
	headers := encodeHeaders(":status", "505", "content-type", plainText)
	if err := frames.WriteHeaders(http2.HeadersFrameParam{StreamID: stream, EndHeaders: true, BlockFragment: headers}); err != nil {
		return err
	}
	return frames.WriteData(stream, true, []byte("this port does not serve HTTP/2; use HTTP/1.1\n"))
}

// encodeHeaders takes names and values in turn. It leaves the connection's table of headers alone.
func encodeHeaders(pairs ...string) []byte {
	var block bytes.Buffer
	encoder := hpack.NewEncoder(&block)
	for pair := range slices.Chunk(pairs, 2) {
		_ = encoder.WriteField(hpack.HeaderField{Name: pair[0], Value: pair[1], Sensitive: true}) // a buffer does not fail
	}
	return block.Bytes()
}
