package wire

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/stardustdb/stardust/objectstore"
)

// net/http reports a mistake in the settings as it reports a broken connection, and mostly without
// a type. This file recognizes such mistakes, so that nobody waits for them to pass.

// mistake returns an error that no retry loop repeats.
func mistake(format string, args ...any) error {
	return objectstore.NonRetryable(fmt.Errorf("%w: %s", objectstore.ErrInvalidOption, fmt.Sprintf(format, args...)))
}

// checkRequest refuses a request that can never be sent.
func checkRequest(r *http.Request) error {
	_, err := strconv.ParseUint(r.URL.Port(), 10, 16)
	if err != nil && r.URL.Port() != "" {
		return mistake("the endpoint's port %s is above 65535", r.URL.Port())
	}
	for name, values := range r.Header {
		if strings.ContainsFunc(name, func(c rune) bool { return c <= ' ' || c > '~' || strings.ContainsRune(`"(),/:;<=>?@[\]{}`, c) }) {
			return mistake("%q cannot be the name of a header", name)
		}
		if slices.ContainsFunc(values, HasControl) {
			return mistake("the header %s would have a line break or another control character", name)
		}
	}
	return nil
}

// HasControl reports whether a text has a character that no header can carry.
func HasControl(text string) bool {
	return strings.ContainsFunc(text, func(c rune) bool { return c < ' ' && c != '\t' || c == 0x7f })
}

// isGarbage reports whether a request to which bytes came back failed because of what they were,
// and not because the connection ended.
func isGarbage(err error) bool {
	_, ofNetwork := errors.AsType[*net.OpError](err)
	return !ofNetwork && !errors.Is(err, io.EOF) && !errors.Is(err, context.Canceled) && !objectstore.IsTransient(err)
}

// CheckProxyAnswer is an http.Transport's OnProxyConnectResponse. A proxy that refuses the tunnel
// will do so again, unless it is busy or cannot reach the server.
func CheckProxyAnswer(_ context.Context, proxy *url.URL, _ *http.Request, answer *http.Response) error {
	status := answer.StatusCode
	if status/100 != 4 || status == http.StatusRequestTimeout || status == http.StatusTooManyRequests {
		return nil
	}
	return mistake("the proxy %s answers %d %s; check HTTPS_PROXY and NO_PROXY", proxy.Host, status, http.StatusText(status))
}
