// Package hostname tells which host names are safe from DNS rebinding, in which a stranger
// points a name at this machine so that their page can reach its servers.
package hostname

import (
	"net"
	"net/http"
	"net/url"
	"strings"
)

// Of returns the host that a request names, without a port or brackets.
func Of(r *http.Request) string { return (&url.URL{Host: r.Host}).Hostname() }

// Fixed reports whether no name server decides where a host leads: it is an IP address,
// or within localhost (RFC 6761).
func Fixed(host string) bool { return net.ParseIP(host) != nil || Within(host, "localhost") }

// Within reports whether a host is a domain or beneath it. The empty domain has no hosts.
func Within(host, domain string) bool {
	return domain != "" && strings.HasSuffix("."+host, "."+domain)
}
