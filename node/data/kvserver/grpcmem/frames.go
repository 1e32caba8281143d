package grpcmem

import "encoding/binary"

// The parts of HTTP/2 (RFC 9113) that show which messages are under way.
const (
	prefaceBytes     = 24 // a client sends them before its first frame
	frameHeaderBytes = 9

	dataFrame    = 0x0
	headersFrame = 0x1
	resetFrame   = 0x3

	endStreamFlag = 0x1
	paddedFlag    = 0x8
)

// streamEvents receives what a frameScanner finds.
type streamEvents interface {
	opened(stream uint32)
	received(stream uint32, data []byte)
	ended(stream uint32)
}

// frameScanner follows one direction of a connection, however its bytes are divided. It validates
// nothing, because gRPC closes a connection that breaks the protocol.
type frameScanner struct {
	header [frameHeaderBytes]byte
	have   int  // bytes of the header
	left   int  // bytes of the payload, without padding once its length is known
	padded bool // the next byte is the length of the padding
	skip   int  // bytes of padding or preface that follow
}

func (s *frameScanner) scan(p []byte, to streamEvents) {
	for len(p) > 0 {
		if s.have < frameHeaderBytes {
			skipped := min(s.skip, len(p))
			copied := copy(s.header[s.have:], p[skipped:])
			s.skip, s.have, p = s.skip-skipped, s.have+copied, p[skipped+copied:]
			if s.have < frameHeaderBytes {
				return
			}
			s.left = int(binary.BigEndian.Uint32(s.header[:]) >> 8)
			s.padded = s.header[3] == dataFrame && s.header[4]&paddedFlag != 0 && s.left > 0
		}
		kind, flags, stream := s.header[3], s.header[4], binary.BigEndian.Uint32(s.header[5:])&^(1<<31)
		if s.padded && len(p) > 0 {
			s.padded, s.skip = false, min(int(p[0]), s.left-1)
			s.left, p = s.left-1-s.skip, p[1:]
		}
		n := min(s.left, len(p))
		if kind == dataFrame {
			to.received(stream, p[:n])
		}
		if s.left, p = s.left-n, p[n:]; s.left > 0 {
			return
		}
		s.have = 0
		switch {
		case kind == resetFrame, kind <= headersFrame && flags&endStreamFlag != 0:
			to.ended(stream)
		case kind == headersFrame:
			to.opened(stream)
		}
	}
}
