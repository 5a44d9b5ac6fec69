package sidecar

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
)

// DialControl returns the Maintainer of the process that has dir open and runs [ServeControl].
// It fails if the directory names none. Errors of that process arrive as their messages.
func DialControl(dir string) (Maintainer, error) { return DialControlFor(dir, "") }

// DialControlFor is [DialControl] for a caller that expects the mirror of one remote. It fails with
// [*mirror.InvalidConfig] if remote is neither the mirror's identity nor the name of its upstream.
// Their endpoints may differ. It checks nothing if remote is empty, or if the process is of release 0.5 or earlier.
func DialControlFor(dir, remote string) (Maintainer, error) {
	name := filepath.Join(dir, controlName)
	data, err := os.ReadFile(name)
	if err != nil {
		return nil, err
	}
	var c control
	if err := json.Unmarshal(data, &c); err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	if address, err := netip.ParseAddrPort(c.Address); err != nil || !address.Addr().IsLoopback() {
		return nil, fmt.Errorf("%s: %q is no loopback address", name, c.Address)
	}
	isRemote := func(name string) bool { return withoutEndpoint(name) == withoutEndpoint(remoteName(remote)) }
	if remote != "" && len(c.Remotes) > 0 && !slices.ContainsFunc(c.Remotes, isRemote) {
		return nil, &mirror.InvalidConfig{Message: fmt.Sprintf(
			"the directory mirrors %q, not %q; choose another directory, or give that identity if it is the same remote at another address",
			c.Remotes[0], remoteName(remote))}
	}
	return controlClient{c}, nil
}

// withoutEndpoint returns the name of a remote without its server, which may have many names.
func withoutEndpoint(name string) string {
	name, _, _ = strings.Cut(name, "?endpoint=")
	name, _, _ = strings.Cut(name, "&endpoint=")
	return strings.TrimRight(name, "/")
}

type controlClient struct{ control }

func (c controlClient) Usage(ctx context.Context) (Usage, error) {
	usage, err := callControl[Usage](ctx, c.control, "/usage", controlRequest{})
	usage.Startup = mirror.StartupResult{}
	return usage, err
}

func (c controlClient) Verify(ctx context.Context, repair bool) (Verification, error) {
	return callControl[Verification](ctx, c.control, "/verify", controlRequest{Repair: repair})
}

func (c controlClient) Compare(ctx context.Context, repair bool) (Verification, error) {
	return callControl[Verification](ctx, c.control, "/compare", controlRequest{Repair: repair})
}

func (c controlClient) Scan(ctx context.Context) (mirror.ScanResult, error) {
	return callControl[mirror.ScanResult](ctx, c.control, "/scan", controlRequest{})
}

func (c controlClient) Evict(ctx context.Context, paths []objectstore.Path) (int, error) {
	return callControl[int](ctx, c.control, "/evict", controlRequest{Paths: paths})
}

func callControl[T any](ctx context.Context, c control, path string, request controlRequest) (none T, _ error) {
	body, err := json.Marshal(request)
	if err != nil {
		return none, err
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+c.Address+path, bytes.NewReader(body))
	if err != nil {
		return none, err
	}
	r.Header.Set("Authorization", "Bearer "+c.Token)
	response, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(r) // through no proxy
	if err != nil {
		return none, fmt.Errorf("another mirror uses the directory, and does not answer: %w", err)
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return none, fmt.Errorf("another mirror uses the directory, and answers %s", response.Status)
	}
	var a controlAnswer[T]
	if err := json.NewDecoder(response.Body).Decode(&a); err != nil {
		return none, fmt.Errorf("the answer of the mirror that uses the directory: %w", err)
	}
	if a.Error != "" {
		return a.Result, errors.New(a.Error)
	}
	return a.Result, nil
}
