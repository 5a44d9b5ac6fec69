package main

import (
	"io"
	"net/http"
	"net/http/httputil"
	"sync/atomic"

	"github.com/stardustdb/stardust/internal/testing/kit"
)

// traffic is a count of requests, and of the bytes of their bodies and their answers'.
type traffic struct{ requests, bytes int64 }

func (t traffic) plus(u traffic) traffic { return traffic{t.requests + u.requests, t.bytes + u.bytes} }

// countingProxy passes requests on to a server, and counts them.
type countingProxy struct {
	next            *httputil.ReverseProxy
	requests, bytes atomic.Int64
}

func newCountingProxy(endpoint string) *countingProxy {
	p := &countingProxy{next: kit.Forward(endpoint)}
	p.next.ModifyResponse = func(r *http.Response) error {
		r.Body = countedBody{r.Body, &p.bytes}
		return nil
	}
	return p
}

func (p *countingProxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	p.requests.Add(1)
	r.Body = countedBody{r.Body, &p.bytes}
	p.next.ServeHTTP(w, r)
}

// taken returns the traffic since the last call.
func (p *countingProxy) taken() traffic { return traffic{p.requests.Swap(0), p.bytes.Swap(0)} }

type countedBody struct {
	io.ReadCloser
	bytes *atomic.Int64
}

func (c countedBody) Read(p []byte) (int, error) {
	n, err := c.ReadCloser.Read(p)
	c.bytes.Add(int64(n))
	return n, err
}
