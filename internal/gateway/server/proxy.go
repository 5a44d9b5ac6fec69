package server

import (
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
)

// trustedProxies are the networks whose X-Forwarded-For is believed.
type trustedProxies []netip.Prefix

func (p trustedProxies) has(address netip.Addr) bool {
	address = address.Unmap().WithZone("")
	return slices.ContainsFunc(p, func(network netip.Prefix) bool { return network.Contains(address) })
}

// clientAddress returns the address of whoever sent a request, and whether a proxy passed it on.
// Each proxy appends its peer to X-Forwarded-For, so the client is the last entry that is no
// proxy; entries before it are the client's own words.
func (p trustedProxies) clientAddress(r *http.Request) (address string, forwarded bool) {
	address = peerAddress(r)
	if from, _ := netip.ParseAddr(address); !p.has(from) && (len(p) == 0 || !isOverUnixSocket(r)) {
		return address, false
	}
	hops := strings.Split(strings.Join(r.Header.Values("X-Forwarded-For"), ","), ",")
	for _, hop := range slices.Backward(hops) {
		from, err := netip.ParseAddr(withoutPort(strings.TrimSpace(hop)))
		if err != nil {
			break
		}
		if address = from.Unmap().String(); !p.has(from) {
			break
		}
	}
	return address, true
}

// peerAddress returns the address at the other end of a request's connection.
func peerAddress(r *http.Request) string { return withoutPort(r.RemoteAddr) }

func withoutPort(address string) string {
	if host, _, err := net.SplitHostPort(address); err == nil {
		return host
	}
	return address
}

// isOverUnixSocket reports whether a request came over a Unix socket.
func isOverUnixSocket(r *http.Request) bool {
	local, _ := r.Context().Value(http.LocalAddrContextKey).(net.Addr)
	return local != nil && local.Network() == "unix"
}

// forwardedTLS reports whether a proxy says that its client uses TLS. Anybody may say so,
// since it only restricts the sender's own cookie.
func forwardedTLS(r *http.Request) bool {
	first, _, _ := strings.Cut(r.Header.Get("X-Forwarded-Proto"), ",")
	return strings.EqualFold(strings.TrimSpace(first), "https")
}

// ipv6Subnet is the prefix length of the IPv6 addresses that one machine can choose among.
const ipv6Subnet = 64

// limitKey returns the key under which the per-client limits count an address.
func limitKey(address string) string {
	if ip, err := netip.ParseAddr(address); err == nil && ip.Is6() && !ip.Is4In6() {
		return netip.PrefixFrom(ip.WithZone(""), ipv6Subnet).Masked().String()
	}
	return address
}
