package s3

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/stardustdb/stardust/internal/gateway/admission"
)

// ServerOptions are the options of [NewServer]. Zero fields have defaults.
type ServerOptions struct {
	// TLS turns TLS on, and HTTP/2 with it; it must hold a certificate.
	TLS *tls.Config
	// ReadHeaderTimeout bounds the time to read a request's header; the default is 10
	// s.
	ReadHeaderTimeout time.Duration
	// IdleTimeout closes connections between requests; the default is two minutes.
	IdleTimeout time.Duration
	// MaxHeaderBytes bounds a request's header; the default is 32 KiB.
	MaxHeaderBytes int
	// ShutdownTimeout bounds the wait for requests in progress when Serve's context
	// ends; the default is 30 s.
	ShutdownTimeout time.Duration
	// Logger gets net/http's connection errors, and warnings of overload. Nil discards.
	Logger *slog.Logger
}

// Server runs an [http.Handler], such as a [Handler], on a listener. It sets
// no time limit on a whole request, because bodies can be long: a Handler
// itself ends those that stall. Requests for which the process has no file
// descriptors get SlowDown.
type Server struct {
	http     *http.Server
	tls      bool
	shutdown time.Duration
	gate     *admission.Gate
}

// NewServer returns a Server of handler.
func NewServer(handler http.Handler, options ServerOptions) *Server {
	defaultTo(&options.ReadHeaderTimeout, 10*time.Second)
	defaultTo(&options.IdleTimeout, 2*time.Minute)
	defaultTo(&options.MaxHeaderBytes, 32<<10)
	defaultTo(&options.ShutdownTimeout, 30*time.Second)
	if options.Logger == nil {
		options.Logger = slog.New(slog.DiscardHandler)
	}
	s := &Server{
		http: &http.Server{
			TLSConfig:         options.TLS.Clone(),
			ReadHeaderTimeout: options.ReadHeaderTimeout,
			IdleTimeout:       options.IdleTimeout,
			MaxHeaderBytes:    options.MaxHeaderBytes,
			HTTP2:             &http.HTTP2Config{WriteByteTimeout: options.IdleTimeout},
			ErrorLog:          slog.NewLogLogger(options.Logger.Handler(), slog.LevelWarn),
		},
		tls:      options.TLS != nil,
		shutdown: options.ShutdownTimeout,
		gate:     admission.New(1, options.Logger),
	}
	s.http.Handler = s.withAdmission(handler)
	s.gate.Watch(s.http)
	return s
}

// withAdmission returns a handler that refuses the requests for which no file descriptor is left.
func (s *Server) withAdmission(handler http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		leave, reached := s.gate.Admit(r)
		if leave != nil {
			defer leave()
			handler.ServeHTTP(w, r)
			return
		}
		s.gate.Refuse(w, r, reached, r.RemoteAddr, func(w http.ResponseWriter) {
			if r.Method == http.MethodGet && r.URL.Path == "/healthz" { // a supervisor would restart a server that is only busy
				handler.ServeHTTP(w, r)
				return
			}
			admission.SlowDown(w, reached)
		})
	})
}

// ListenAndServe listens on a TCP address, such as "127.0.0.1:9000", and serves
// as [Server.Serve] does.
func (s *Server) ListenAndServe(ctx context.Context, addr string) error {
	var config net.ListenConfig
	listener, err := config.Listen(ctx, "tcp", addr)
	if err != nil {
		return fmt.Errorf("s3: listening: %w", err)
	}
	return s.Serve(ctx, listener)
}

// Serve serves until ctx ends, then takes no more requests, waits for those in
// progress and returns nil. It returns an error when serving fails, or when
// requests are still not done after the shutdown time-out: their connections
// are closed then. It closes the listener. A Server serves once.
func (s *Server) Serve(ctx context.Context, listener net.Listener) error {
	listener = s.gate.Listener(listener, nil)
	served := make(chan error, 1)
	go func() {
		if s.tls {
			served <- s.http.ServeTLS(listener, "", "")
		} else {
			served <- s.http.Serve(listener)
		}
	}()
	select {
	case err := <-served:
		return fmt.Errorf("s3: serving on %v: %w", listener.Addr(), err)
	case <-ctx.Done():
	}
	wait, cancel := context.WithTimeout(context.WithoutCancel(ctx), s.shutdown)
	defer cancel()
	err := s.http.Shutdown(wait)
	if err != nil {
		err = fmt.Errorf("s3: requests still in progress after %v: %w", s.shutdown, errors.Join(err, s.http.Close()))
	}
	if end := <-served; err == nil && !errors.Is(end, http.ErrServerClosed) {
		err = fmt.Errorf("s3: serving on %v: %w", listener.Addr(), end)
	}
	return err
}
