package server

import (
	"net"
	"net/http"
	"sync"

	"github.com/stardustdb/stardust/internal/gateway/admission"
)

// connectionQuota bounds the connections of one address to one listener, unless that is a proxy's.
func (s *Server) connectionQuota() admission.Share {
	open := newQuota(s.options.MaxConnections)
	return func(client net.Addr) func() {
		tcp, ok := client.(*net.TCPAddr) // a Unix socket's clients have no address
		if !ok || trustedProxies(s.options.TrustedProxies).has(tcp.AddrPort().Addr()) {
			return func() {}
		}
		return open.take(tcp.IP.String())
	}
}

// serveAdmitted serves a request if no limit is reached. Otherwise it returns that limit, and has not answered.
func (s *Server) serveAdmitted(w http.ResponseWriter, r *http.Request, n *requestInfo) admission.Limit {
	leave, reached := s.gate.Admit(r)
	if leave == nil {
		return reached
	}
	defer leave()
	if n.forwarded {
		release := s.proxied.take(n.client)
		if release == nil {
			return admission.Connections
		}
		defer release()
	}
	select {
	case s.requests <- struct{}{}:
		defer func() { <-s.requests }()
	default:
		return admission.Requests
	}
	s.route(w, r, n)
	return admission.None
}

// refuseBusy answers a request for which there is no room, in its protocol.
func (s *Server) refuseBusy(w http.ResponseWriter, r *http.Request, n *requestInfo, reached admission.Limit) {
	s.gate.Refuse(w, r, reached, n.client, func(w http.ResponseWriter) {
		switch {
		case s.sites[0].isS3(r):
			admission.SlowDown(w, reached)
		case s.pathWithoutBase(r) == healthPath: // a supervisor would restart a server that is only busy
			s.route(w, r, n)
		default:
			s.sites[0].refuse(w, r, http.StatusServiceUnavailable, "busy", reached.Message())
		}
	})
}

// quota bounds how many of something each client has at a time. It may be used concurrently.
type quota struct {
	most int
	mu   sync.Mutex
	used map[string]int
}

func newQuota(most int) *quota { return &quota{most: most, used: map[string]int{}} }

// take uses up one unit of a client's quota, and returns a function that gives it back. It returns nil if the client
// has none left.
func (q *quota) take(address string) (release func()) {
	key := limitKey(address)
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.used[key] >= q.most {
		return nil
	}
	q.used[key]++
	return sync.OnceFunc(func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		if q.used[key]--; q.used[key] == 0 {
			delete(q.used, key)
		}
	})
}
