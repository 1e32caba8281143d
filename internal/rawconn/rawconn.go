package rawconn

import (
	"context"
	"net"
	"time"
)

// Dial opens a TCP connection. If userTimeout is positive, the connection fails once sent data has
// not been acknowledged for that long. gRPC sets this only on connections that are not wrapped.
func Dial(ctx context.Context, address string, userTimeout time.Duration) (net.Conn, error) {
	dialer := net.Dialer{Control: withUserTimeout(userTimeout)}
	conn, err := dialer.DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	return wrap(conn), nil
}

// Listen accepts TCP connections on an address.
func Listen(address string) (net.Listener, error) {
	l, err := net.Listen("tcp", address)
	if err != nil {
		return nil, err
	}
	return listener{l}, nil
}

type listener struct{ net.Listener }

// Accept implements net.Listener.
func (l listener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return wrap(conn), nil
}
