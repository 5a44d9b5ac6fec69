package main

import (
	"net/netip"
	"path"
	"strings"

	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
)

// trustedProxies reads the addresses and networks of --trusted-proxy.
func trustedProxies(texts []string) ([]netip.Prefix, error) {
	var networks []netip.Prefix
	for _, text := range texts {
		network, err := netip.ParsePrefix(text)
		if address, notOne := netip.ParseAddr(text); notOne == nil {
			network, err = address.Unmap().Prefix(address.Unmap().BitLen())
		}
		if err != nil {
			return nil, ui.Usagef("--trusted-proxy: %s is neither an IP address nor a network such as 10.0.0.0/8", ui.Quote(text))
		}
		networks = append(networks, network)
	}
	return networks, nil
}

// basePath reads --base-path. The result is empty, or begins with a slash and ends in none.
func basePath(text string) (string, error) {
	base := "/" + strings.Trim(text, "/")
	needsEscape := func(c rune) bool {
		return (c < 'a' || c > 'z') && (c < 'A' || c > 'Z') && (c < '0' || c > '9') && !strings.ContainsRune("/-._~", c)
	}
	if path.Clean(base) != base || strings.ContainsFunc(base, needsEscape) {
		return "", ui.Usagef("--base-path: %s is not a path such as /files, of letters, digits and -._~", ui.Quote(text))
	}
	return strings.TrimSuffix(base, "/"), nil
}
