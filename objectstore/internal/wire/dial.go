package wire

import (
	"net"
	"net/http"
	"time"
)

// dialTimeout is how long a server may take to be reached.
const dialTimeout = 10 * time.Second

// Transport returns a transport for [Watched] requests. It leaves compressed objects as they are.
func Transport() *http.Transport {
	dialer := &net.Dialer{Timeout: dialTimeout}
	Unbuffer(dialer)
	return &http.Transport{
		Proxy:                  http.ProxyFromEnvironment,
		OnProxyConnectResponse: CheckProxyAnswer,
		DialContext:            dialer.DialContext,
		TLSHandshakeTimeout:    dialTimeout,
		ExpectContinueTimeout:  time.Second,
		IdleConnTimeout:        90 * time.Second,
		MaxIdleConnsPerHost:    64,
		DisableCompression:     true,
	}
}
