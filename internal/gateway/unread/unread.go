// Package unread lets a handler refuse a request without waiting for its body.
package unread

import (
	"net/http"
	"time"
)

// linger is how long the rest of a body is taken and dropped after the answer. Closing at
// once could reset the connection before a client that is still sending has read the answer.
const linger = 2 * time.Second

// Abandon gives up the rest of a request's body. Call it before the answer's header is
// written: over HTTP/1, net/http otherwise reads the body first, to reuse the connection.
func Abandon(w http.ResponseWriter, r *http.Request) {
	if r.ProtoMajor != 1 || r.ContentLength == 0 {
		return
	}
	w.Header().Set("Connection", "close")
	_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(linger)) //nolint:forbidigo // the network knows no other clock
}
