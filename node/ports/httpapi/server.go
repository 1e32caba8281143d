package httpapi

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/ringfort/ringfort/internal/hostnames"
	"github.com/ringfort/ringfort/node/data/executor"
	"github.com/ringfort/ringfort/node/limits/userlimit"
	"github.com/ringfort/ringfort/node/status/serving"
)

const (
	// maxHeaderBytes leaves room for a watch token of 1,024 shards (14 KiB) both in the URL and in
	// Last-Event-ID, beside two fully escaped keys (12 KiB each).
	maxHeaderBytes = 64 << 10
	headerTimeout  = 5 * time.Second // also bounds the TLS handshake
	idleTimeout    = time.Minute
)

// Options configure a Server.
type Options struct {
	Listener net.Listener // limits the connections; the server closes it
	TLS      *tls.Config  // nil serves plain HTTP
	Executor *executor.Executor
	Owners   Owners
	Hosts    []string               // names accepted in the Host header, beside IP addresses and localhost
	Origins  []string               // of the web pages that may use the API
	Console  http.Handler           // serves /ui/; it may be nil
	Verdict  func() serving.Verdict // answers the probes
	Logger   *slog.Logger

	// ShardTime estimates the time in which changes are dated. By default it is the node's clock.
	ShardTime func() time.Time
}

// Server serves the HTTP API on one listener.
type Server struct {
	executor *executor.Executor
	owners   Owners
	hosts    hostnames.Set
	origins  []string
	console  http.Handler
	verdict  func() serving.Verdict
	now      func() time.Time
	http     *http.Server

	stopping context.Context // ends when Shutdown begins
	stop     context.CancelFunc
	cut      context.CancelFunc // ends the contexts of all requests
	running  sync.WaitGroup     // the accept loop and the connections
}

// Start serves until Shutdown.
func Start(opts Options) *Server {
	s := &Server{
		executor: opts.Executor, owners: opts.Owners, now: opts.ShardTime, verdict: opts.Verdict,
		hosts: hostnames.New(opts.Hosts), origins: opts.Origins, console: opts.Console,
	}
	if s.now == nil {
		s.now = time.Now
	}
	s.stopping, s.stop = context.WithCancel(context.Background())
	requests, cut := context.WithCancel(context.Background())
	s.cut = cut
	s.http = &http.Server{
		Handler:           http.HandlerFunc(s.serve),
		MaxHeaderBytes:    maxHeaderBytes,
		ReadHeaderTimeout: headerTimeout,
		ReadTimeout:       stepTimeout, // handlers extend these two as a transfer makes progress
		WriteTimeout:      stepTimeout,
		IdleTimeout:       idleTimeout,
		BaseContext:       func(net.Listener) context.Context { return requests },
		ConnContext:       userlimit.WithConn,
		ConnState:         s.track,
		ErrorLog:          slog.NewLogLogger(opts.Logger.Handler(), slog.LevelDebug),

		DisableGeneralOptionsHandler: true,
	}
	listener := opts.Listener
	if opts.TLS != nil {
		listener = tls.NewListener(listener, onlyHTTP1(opts.TLS))
	}
	s.running.Go(func() {
		if err := s.http.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
			opts.Logger.Error("the HTTP listener failed", "error", err)
		}
	})
	return s
}

// onlyHTTP1 returns a configuration that does not offer HTTP/2, even if it is chosen per connection.
func onlyHTTP1(original *tls.Config) *tls.Config {
	config := original.Clone()
	config.NextProtos = []string{"http/1.1"}
	if choose := original.GetConfigForClient; choose != nil {
		config.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			chosen, err := choose(hello)
			if chosen == nil || err != nil {
				return nil, err
			}
			return onlyHTTP1(chosen), nil
		}
	}
	return config
}

func (s *Server) serve(w http.ResponseWriter, r *http.Request) {
	confine(w.Header())
	x := newExchange(s, w, r)
	defer x.memory.Release()
	handle := x.dispatch
	if s.isConsole(r) {
		handle = x.serveConsole
	}
	if err := handle(); err != nil {
		x.fail(err)
	}
}

// track lets Shutdown wait for the connections and their handlers, which http.Server.Close does not
// do. The accept loop reports a new connection itself, so the count is not zero at that point.
func (s *Server) track(_ net.Conn, state http.ConnState) {
	switch state {
	case http.StateNew:
		s.running.Add(1)
	case http.StateClosed, http.StateHijacked:
		s.running.Done()
	}
}

// Shutdown stops accepting connections, ends the watches, and lets other requests finish until ctx
// ends. Then it cuts their connections and returns the error of ctx. It returns when no handler runs.
func (s *Server) Shutdown(ctx context.Context) error {
	s.stop()
	err := s.http.Shutdown(ctx)
	s.cut()
	_ = s.http.Close() // it can only repeat the error of closing the listener
	s.running.Wait()
	return err
}
