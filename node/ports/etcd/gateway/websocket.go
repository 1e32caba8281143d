package gateway

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"strings"
	"time"

	"golang.org/x/net/websocket"
)

// This file serves the routes over WebSockets, on which each request and each response is a message.

func isUpgrade(r *http.Request) bool { return strings.EqualFold(r.Header.Get("Upgrade"), "websocket") }

// upgrade serves a request that asks for a WebSocket. Its origin has been checked.
func (g *Gateway) upgrade(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	call := r.Clone(ctx)
	call.Method = http.MethodPost
	handshake := func(config *websocket.Config, _ *http.Request) error {
		if len(config.Protocol) == 2 && config.Protocol[0] == "Bearer" { // for clients that cannot set a header
			call.Header.Set("Authorization", config.Protocol[1])
		}
		config.Protocol = config.Protocol[:min(1, len(config.Protocol))]
		return nil
	}
	websocket.Server{Handshake: handshake, Handler: func(conn *websocket.Conn) {
		s := &socket{Conn: conn, header: make(http.Header), leave: cancel}
		_ = conn.SetReadDeadline(time.Now().Add(stepTimeout)) // if it fails, so does the read
		call.Body = s
		x := newExchange(&g.o, s, call)
		x.endless = true
		g.serve(x, call)
	}}.ServeHTTP(w, r)
}

// socket lets a WebSocket stand for the body of a request and for its http.ResponseWriter.
type socket struct {
	*websocket.Conn
	header http.Header
	unsent []byte
	leave  func()
}

// Read implements io.Reader. Unlike the end of a body, that of a socket means that the client has left.
func (s *socket) Read(p []byte) (int, error) {
	n, err := s.Conn.Read(p)
	if err != nil {
		s.leave()
	}
	return n, err
}

// Header implements http.ResponseWriter.
func (s *socket) Header() http.Header { return s.header }

// WriteHeader implements http.ResponseWriter.
func (*socket) WriteHeader(int) {}

// Write implements http.ResponseWriter.
func (s *socket) Write(p []byte) (int, error) {
	s.unsent = append(s.unsent, p...)
	return len(p), nil
}

// FlushError sends what has been written as one message, for http.ResponseController.
func (s *socket) FlushError() error {
	_, err := s.Conn.Write(bytes.TrimSuffix(s.unsent, []byte("\n")))
	s.unsent = nil
	return err
}

// awaitClose reads on after the only request of a call, so that the call ends when its client leaves.
func (x *exchange) awaitClose() {
	_ = x.conn.SetReadDeadline(time.Time{}) // if it fails, so does the read
	x.reader.Go(func() { _, _ = io.Copy(io.Discard, x.body) })
}
