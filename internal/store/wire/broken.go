package wire

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/url"

	"github.com/stardustdb/stardust/objectstore"
)

// IsBroken reports whether a request ended without an answer in a way that a
// new connection may mend: one that broke, was refused or timed out, a stream
// that was reset, a server that goes away. Most such errors have no exported
// type, so it recognizes the others, which are permanent: a host that does not
// exist, and a peer that does not speak TLS or is the wrong one.
func IsBroken(err error) bool {
	if objectstore.IsTransient(err) {
		return true
	}
	var (
		dns         *net.DNSError
		certificate *tls.CertificateVerificationError
		record      tls.RecordHeaderError
		alert       tls.AlertError
		ech         *tls.ECHRejectionError
		network     *net.OpError
		request     *url.Error
	)
	switch {
	case err == nil, errors.Is(err, context.Canceled), errors.Is(err, http.ErrSchemeMismatch), objectstore.IsNonRetryable(err):
		return false
	case errors.As(err, &dns):
		return !dns.IsNotFound
	case errors.As(err, &certificate), errors.As(err, &record), errors.As(err, &alert), errors.As(err, &ech):
		return false
	case errors.As(err, &network):
		// A *net.OpError also carries what TLS peers say; that is permanent.
		return network.Op == "dial" || network.Op == "read" || network.Op == "write"
	case errors.As(err, &request):
		return request.Op != "parse"
	}
	return false
}

// Damaged marks an error met while the body of an answer was read. The request
// was right, so whatever damaged the answer on its way, be it a connection that
// was cut, a stream that was reset or a bit that flipped, may not do it again.
func Damaged(err error) error {
	if err == nil || errors.Is(err, context.Canceled) || err == io.EOF || objectstore.IsTransient(err) {
		return err
	}
	return objectstore.Transient(err, 0)
}

// Lacking is the error of a 200 response that does not have its result. Servers send the
// status before they know the outcome, and a proxy may end the body there or put in its own.
func Lacking(what string) error {
	return objectstore.Transient(errors.New("the response has no "+what), 0)
}
