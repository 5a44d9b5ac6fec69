package server

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"html"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust/internal/base/spool"
	"github.com/stardustdb/stardust/internal/gateway/admission"
	"github.com/stardustdb/stardust/internal/gateway/hostname"
)

const (
	// healthPath answers for as long as the process is alive.
	healthPath = "/healthz"
	// sweepEvery is how often expired uploads are removed when no request does it.
	sweepEvery = time.Minute
)

// ServerOptions are the options of [NewServer]. Zero fields have defaults.
type ServerOptions struct { //nolint:revive // Options are the site's
	// TLS turns TLS on, and HTTP/2 with it; it must hold a certificate.
	TLS *tls.Config
	// Hosts lists the host names accepted in addition to IP addresses and localhost. It
	// matters for a server without accounts or a token, which must not be reachable from a
	// page whose foreign host name resolves to this machine.
	Hosts []string
	// TrustedProxies are the networks of reverse proxies that append their client's address to
	// X-Forwarded-For. Limits and the log then go by that address. With any, whatever
	// connects over a Unix socket counts as such a proxy too.
	TrustedProxies []netip.Prefix
	// MaxConnections limits the connections per client address, and behind a trusted proxy
	// the concurrent requests; the default is 256.
	MaxConnections int
	// MaxRequests limits concurrent requests, except for /healthz; the default is 1024.
	MaxRequests int
	// Stall ends a request whose client sends or reads nothing for this long; the
	// default is a minute.
	Stall time.Duration
	// HeaderTimeout closes a connection whose request header is not complete within
	// this time; the default is 10 s.
	HeaderTimeout time.Duration
	// ShutdownTimeout limits the wait for active requests at shutdown; the default is
	// 30 s.
	ShutdownTimeout time.Duration
	// Logger gets a line for every request and what goes wrong; nil means none.
	Logger *slog.Logger
}

// Server serves sites. It cannot be reused.
type Server struct {
	sites    []*Site
	options  ServerOptions
	metrics  *metrics
	gate     *admission.Gate
	requests chan struct{}
	proxied  *quota // limits each client's requests that come through a proxy
	open     bool   // a site lets everybody in
	closing  atomic.Bool
}

// NewServer returns a server for the sites. If there are several, their names must
// differ. The server shares out the file descriptors that the process has free now, and
// answers what exceeds them with 503.
func NewServer(sites []*Site, options *ServerOptions) *Server {
	s := &Server{sites: sites, metrics: newMetrics()}
	if options != nil {
		s.options = *options
	}
	o := &s.options
	if o.MaxConnections <= 0 {
		o.MaxConnections = 256
	}
	if o.MaxRequests <= 0 {
		o.MaxRequests = 1024
	}
	if o.Stall <= 0 {
		o.Stall = time.Minute
	}
	if o.HeaderTimeout <= 0 {
		o.HeaderTimeout = 10 * time.Second
	}
	if o.ShutdownTimeout <= 0 {
		o.ShutdownTimeout = 30 * time.Second
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	s.gate = admission.New(len(sites), o.Logger)
	s.gate.SmallBody = spool.BlockSize
	s.requests = make(chan struct{}, o.MaxRequests)
	s.proxied = newQuota(o.MaxConnections)
	for i, site := range sites {
		site.neighbors = slices.Concat(sites[:i], sites[i+1:])
	}
	s.open = slices.ContainsFunc(sites, (*Site).isOpen)
	return s
}

// Serve serves on listeners until ctx ends; then it takes no more requests, waits
// for those under way, and returns nil, or an error when some did not end in
// time. It closes the listeners.
func (s *Server) Serve(ctx context.Context, listeners ...net.Listener) error {
	server := &http.Server{
		Handler: s, TLSConfig: s.options.TLS.Clone(),
		ReadHeaderTimeout: s.options.HeaderTimeout, IdleTimeout: 2 * time.Minute, MaxHeaderBytes: 32 << 10,
		HTTP2:    &http.HTTP2Config{WriteByteTimeout: s.options.Stall},
		ErrorLog: slog.NewLogLogger(s.options.Logger.Handler(), slog.LevelWarn),
	}
	s.gate.Watch(server)
	for _, site := range s.sites {
		defer site.KeepLinked()()
	}
	serving, ended := errgroup.WithContext(ctx)
	for _, listener := range listeners {
		bounded := s.gate.Listener(listener, s.connectionQuota())
		serving.Go(func() error {
			err := s.serve(server, bounded)
			if errors.Is(err, http.ErrServerClosed) {
				return nil
			}
			return fmt.Errorf("serving on %v: %w", listener.Addr(), err)
		})
	}
	serving.Go(func() error {
		s.sweepExpiredUploads(ended)
		return nil
	})
	serving.Go(func() error {
		s.watchAccounts(ended)
		return nil
	})
	serving.Go(func() error {
		<-ended.Done()
		s.closing.Store(true)
		wait, cancel := context.WithTimeout(context.WithoutCancel(ctx), s.options.ShutdownTimeout)
		defer cancel()
		if err := server.Shutdown(wait); err != nil {
			return fmt.Errorf("requests are still under way after %v: %w", s.options.ShutdownTimeout, errors.Join(err, server.Close()))
		}
		return nil
	})
	return serving.Wait()
}

// sweepExpiredUploads removes expired uploads until ctx ends.
func (s *Server) sweepExpiredUploads(ctx context.Context) {
	ticker := time.NewTicker(sweepEvery)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		for _, site := range s.sites {
			if site.api != nil {
				site.api.Sweep()
			}
		}
	}
}

func (s *Server) serve(server *http.Server, listener net.Listener) error {
	// A Unix socket never leaves the machine.
	if s.options.TLS != nil && listener.Addr().Network() == "tcp" {
		return server.ServeTLS(listener, "", "")
	}
	return server.Serve(listener)
}

// ServeHTTP implements http.Handler.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	start := time.Now() //nolint:forbidigo // measures, and the network knows no other clock
	from, forwarded := trustedProxies(s.options.TrustedProxies).clientAddress(r)
	n := &requestInfo{service: "server", client: from, forwarded: forwarded}
	// A copy: net/http tells by the body of its own request whether the client still waits
	// for 100 Continue.
	r = r.WithContext(context.WithValue(r.Context(), requestInfoKey{}, n))
	control := http.NewResponseController(w)
	c := &countingWriter{ResponseWriter: w, request: r, control: control, stall: s.options.Stall}
	if r.Body != nil && r.Body != http.NoBody {
		c.body = &stallTimeoutBody{body: r.Body, control: control, stall: s.options.Stall}
		r.Body = c.body
	}
	s.metrics.beginRequest()
	defer func() {
		_ = control.SetWriteDeadline(time.Now().Add(s.options.Stall)) //nolint:forbidigo // the network knows no other clock
		took := time.Since(start)
		s.metrics.endRequest(n.service, c, took)
		logRequest(s.options.Logger, r, n, c, took)
	}()
	reached := s.serveAdmitted(c, r, n)
	if reached != admission.None {
		s.refuseBusy(c, r, n, reached)
	}
}

// isKnownHost reports whether a request names this server by a name that no stranger
// can point at it.
func (s *Server) isKnownHost(r *http.Request) bool {
	host := hostname.Of(r)
	return hostname.Fixed(host) || slices.Contains(s.options.Hosts, host) || isOverUnixSocket(r)
}

// pathWithoutBase returns a request's path without the base path. The pages for operators, who
// reach them without the proxy, need none.
func (s *Server) pathWithoutBase(r *http.Request) string {
	if base := s.sites[0].base; isWithin(r.URL.Path, base) {
		return r.URL.Path[len(base):]
	}
	return r.URL.Path
}

func (s *Server) route(w http.ResponseWriter, r *http.Request, n *requestInfo) {
	if s.open && !s.isKnownHost(r) {
		s.sites[0].refuse(w, r, http.StatusForbidden, "host", "requests for the name "+r.Host+" are refused: add it with --host if it is this server's")
		return
	}
	if s.options.TLS != nil {
		w.Header().Set("Strict-Transport-Security", "max-age=31536000")
	}
	if s.sites[0].isS3(r) { // a bucket may be called "metrics"
		// Going through the bucket's own site counts the request against that database's memory.
		cmp.Or(s.siteFor(r.URL.Path), s.sites[0]).ServeHTTP(w, r)
		return
	}
	if s.isLoginAddress(r) {
		n.service = "session"
		s.serveLoginAddress(w, r)
		return
	}
	switch s.pathWithoutBase(r) {
	case healthPath:
		writePlainText(w, http.StatusOK, "ok")
		return
	case "/readyz":
		switch {
		case s.closing.Load():
			writePlainText(w, http.StatusServiceUnavailable, "stopping")
		case slices.ContainsFunc(s.sites, func(site *Site) bool { return site.accountsError() != nil }):
			writePlainText(w, http.StatusServiceUnavailable, "accounts unreadable")
		case slices.ContainsFunc(s.sites, func(site *Site) bool { return site.options.Behind != nil && site.options.Behind() }):
			writePlainText(w, http.StatusServiceUnavailable, "behind")
		default:
			writePlainText(w, http.StatusOK, "ready")
		}
		return
	case "/metrics":
		if s.sites[0].refuseIfUnreadable(w, r) {
			return
		}
		if g, _ := s.sites[0].authenticate(w, r); g != nil {
			n.user = g.Name
			if g.Bounded() {
				s.sites[0].refuse(w, r, http.StatusForbidden, "bounded", "this user or token is limited to part of the database")
				return
			}
			s.metrics.handler.ServeHTTP(w, r)
		}
		return
	}
	if site := s.siteFor(r.URL.Path); site != nil {
		site.ServeHTTP(w, r)
		return
	}
	switch base := s.sites[0].base; {
	case r.URL.Path == base+"/":
		s.serveIndex(w)
	case r.URL.Path == base:
		http.Redirect(w, r, base+"/", http.StatusTemporaryRedirect)
	case isWithin(r.URL.Path, base):
		s.sites[0].refuse(w, r, http.StatusNotFound, "", "there is no database of this name")
	default:
		s.sites[0].refuse(w, r, http.StatusNotFound, "", "this server's paths begin with "+base+"/, which a proxy must pass on")
	}
}

// siteFor returns the site that a path belongs to.
func (s *Server) siteFor(path string) *Site {
	for _, site := range s.sites {
		if isWithin(path, site.prefix) {
			return site
		}
	}
	return nil
}

func writePlainText(w http.ResponseWriter, status int, text string) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.WriteHeader(status)
	_, _ = w.Write([]byte(text + "\n")) // fails only if the client is gone
}

// serveIndex links to the databases of a server that has several. It does without
// html/template, which would make the whole program larger by a quarter.
func (s *Server) serveIndex(w http.ResponseWriter) {
	var page strings.Builder
	page.WriteString(`<!doctype html><html lang="en"><meta charset="utf-8"><meta name="viewport" content="width=device-width">
<link rel="icon" href="` + html.EscapeString(url.PathEscape(s.sites[0].options.Name)) + `/static/icon.svg">
<title>Stardust</title><h1>Databases</h1><ul>`)
	for _, site := range s.sites {
		name := site.options.Name
		page.WriteString(`<li><a href="` + html.EscapeString(url.PathEscape(name)) + `/">` + html.EscapeString(name) + `</a></li>`)
	}
	page.WriteString("</ul></html>\n")
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.Header().Set("Content-Security-Policy", "default-src 'none'; img-src 'self'; frame-ancestors 'none'")
	_, _ = w.Write([]byte(page.String())) // fails only if the client is gone
}

// metrics holds a server's metrics in their own registry.
type metrics struct {
	handler  http.Handler
	active   prometheus.Gauge
	requests *prometheus.CounterVec
	sent     *prometheus.CounterVec
	seconds  *prometheus.HistogramVec
}

func newMetrics() *metrics {
	m := &metrics{
		active:   prometheus.NewGauge(prometheus.GaugeOpts{Name: "stardust_http_requests_active", Help: "Requests under way."}),
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "stardust_http_requests_total", Help: "Requests that ended, by service and HTTP status."}, []string{"service", "status"}),
		sent:     prometheus.NewCounterVec(prometheus.CounterOpts{Name: "stardust_http_sent_bytes_total", Help: "Bytes of answers, by service."}, []string{"service"}),
		seconds: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "stardust_http_request_seconds", Help: "How long requests took, by service.", Buckets: prometheus.ExponentialBuckets(0.0005, 4, 10),
		}, []string{"service"}),
	}
	registry := prometheus.NewRegistry()
	registry.MustRegister(m.active, m.requests, m.sent, m.seconds, collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	m.handler = promhttp.HandlerFor(registry, promhttp.HandlerOpts{})
	return m
}

func (m *metrics) beginRequest() { m.active.Inc() }

func (m *metrics) endRequest(service string, c *countingWriter, took time.Duration) {
	m.active.Dec()
	m.requests.WithLabelValues(service, strconv.Itoa(c.status)).Inc()
	m.sent.WithLabelValues(service).Add(float64(c.bytes))
	m.seconds.WithLabelValues(service).Observe(took.Seconds())
}
