package wire

import (
	"net"
	"net/http"
	"sync"
	"time"
)

// dialTimeout is how long a server may take to be reached.
const dialTimeout = 10 * time.Second

// Transport returns a transport for [Watched] requests. It leaves compressed objects as they are.
func Transport() *http.Transport {
	dialer := &net.Dialer{Timeout: dialTimeout}
	Unbuffer(dialer)
	transport := &http.Transport{
		Proxy:                  http.ProxyFromEnvironment,
		OnProxyConnectResponse: CheckProxyAnswer,
		DialContext:            dialer.DialContext,
		TLSHandshakeTimeout:    dialTimeout,
		ExpectContinueTimeout:  time.Second,
		IdleConnTimeout:        90 * time.Second,
		MaxIdleConnsPerHost:    64,
		DisableCompression:     true,
	}
	UseHTTP1(transport)
	return transport
}

// UseHTTP1 gives each request of a transport a connection of its own. With HTTP/2 all requests share one, and a
// request that is sent again would follow the first into a connection that is dead.
func UseHTTP1(t *http.Transport) {
	t.Protocols = new(http.Protocols)
	t.Protocols.SetHTTP1(true)
	if t.TLSClientConfig != nil {
		t.TLSClientConfig.NextProtos = nil // the clone of a transport may offer HTTP/2 already
	}
}

// pool is the idle connections of a client. What silences one connection, such as a router that has lost its table,
// usually silences them all.
type pool struct {
	client any

	mu      sync.Mutex
	emptied time.Time
}

// distrust closes the idle connections, unless that was done after the silence began.
func (p *pool) distrust(silentSince time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	client, ok := p.client.(interface{ CloseIdleConnections() })
	if ok && !p.emptied.After(silentSince) {
		p.emptied = now()
		client.CloseIdleConnections()
	}
}
