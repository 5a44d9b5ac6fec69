package control

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/subtle"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/stardustdb/stardust/internal/base/redact"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/mirror/vfs"
	"github.com/stardustdb/stardust/objectstore"
)

const (
	// controlName is the file in a mirror's directory that says how to reach its process.
	controlName = "CONTROL"
	// controlInterval is how often the file CONTROL is checked and, if missing, written again: the disk may have been
	// full, or the directory lost.
	controlInterval = time.Second
	// maxControlRequest bounds a request, in bytes.
	maxControlRequest = 16 << 20
)

// controlFile is the JSON in the file CONTROL, which tells other processes how to reach the one that
// has the mirror open.
type controlFile struct {
	Address string `json:"address"`
	Token   string `json:"token"`
	// Remotes are the mirror's identity and its upstream, as remoteName spells them.
	Remotes [2]string `json:"remotes"`
}

// remoteName returns a remote's identity without credentials and without a slash at the end. The
// check of the mirror's LOCK file ignores both.
func remoteName(identity string) string { return strings.TrimRight(redact.URL(identity), "/") }

// controlRequest has the arguments of all methods of a Maintainer; the URL's path names one.
type controlRequest struct {
	Repair bool
	Paths  []objectstore.Path
}

type controlAnswer[T any] struct {
	Result T
	Error  string
}

// Serve lets other processes maintain m, whose directory is dir; see [Dial]. It listens
// on a loopback port, for those who can read a token in the directory. Call stop before closing m.
// A failure is logged: the mirror works without.
func Serve(ctx context.Context, m *mirror.Mirror, dir string, logger *slog.Logger) (stop func()) {
	listener, err := (&net.ListenConfig{}).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		logger.Warn("cannot listen for maintenance commands", "error", err)
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	remotes := [2]string{remoteName(m.Handle().Identity()), remoteName(m.Handle().Remote().String())}
	c, name := controlFile{listener.Addr().String(), rand.Text(), remotes}, filepath.Join(dir, controlName)
	server := &http.Server{
		Handler: c.handler(maintainer{m}), ReadHeaderTimeout: time.Minute,
		BaseContext: func(net.Listener) context.Context { return ctx },
	}
	failed := m.Handle().DiskErr()
	if failed == nil {
		failed = c.write(name)
	}
	if failed != nil {
		logger.Warn("maintenance commands cannot reach this process until the disk works", "error", failed)
	}
	var work sync.WaitGroup
	work.Go(func() { _ = server.Serve(listener) }) // returns when the server is shut down
	work.Go(func() {
		for (mirror.SystemClock{}).Sleep(ctx, controlInterval) == nil {
			if m.Handle().DiskErr() == nil && !c.isWrittenTo(name) { // the directory may be another mirror's
				_ = c.write(name) // a failure is retried at the next check
			}
		}
	})
	return func() {
		cancel()
		_ = server.Close()
		work.Wait()
		if m.Handle().DiskErr() == nil && c.isWrittenTo(name) {
			_ = os.Remove(name) // a leftover CONTROL is read only while LOCK is held
		}
	}
}

// isWrittenTo reports whether a file is this process's CONTROL.
func (c controlFile) isWrittenTo(name string) bool {
	data, _ := os.ReadFile(name) // an unreadable file counts as missing
	return strings.Contains(string(data), c.Token)
}

func (c controlFile) write(name string) error {
	// Somebody may be removing the directory, which a new file would prevent.
	if _, err := os.Stat(filepath.Join(filepath.Dir(name), mirror.LockName)); err != nil {
		return err
	}
	data, err := json.Marshal(c)
	if err != nil {
		return err
	}
	_ = os.Remove(name) // another user may have left it; Create reports what matters
	file, err := vfs.OS{}.Create(name)
	if err != nil {
		return err
	}
	_, err = file.WriteAt(append(data, '\n'), 0)
	return errors.Join(err, file.Close())
}

func (c controlFile) handler(m Maintainer) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if subtle.ConstantTimeCompare([]byte(r.Header.Get("Authorization")), []byte("Bearer "+c.Token)) != 1 {
			http.Error(w, "the token is not that of the directory's CONTROL", http.StatusUnauthorized)
			return
		}
		var request controlRequest
		if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxControlRequest)).Decode(&request); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		var result any
		var err error
		switch r.URL.Path {
		case "/usage":
			result, err = m.Usage(r.Context())
		case "/verify":
			result, err = m.Verify(r.Context(), request.Repair)
		case "/compare":
			result, err = m.Compare(r.Context(), request.Repair)
		case "/scan":
			result, err = m.Scan(r.Context())
		case "/evict":
			result, err = m.Evict(r.Context(), request.Paths)
		default:
			http.NotFound(w, r)
			return
		}
		_ = json.NewEncoder(w).Encode(controlAnswer[any]{result, errorText(err)}) // fails only if the client is gone
	}
}

// Dial returns the Maintainer of the process that has dir open and runs [Serve].
// It fails if the directory names none. Errors of that process arrive as their messages.
func Dial(dir string) (Maintainer, error) { return DialFor(dir, "") }

// DialFor is [Dial] for a caller that expects the mirror of one remote. It fails with
// [*mirror.InvalidConfig] if remote is neither the mirror's identity nor the name of its upstream.
// Their endpoints may differ. It checks nothing if remote is empty.
func DialFor(dir, remote string) (Maintainer, error) {
	name := filepath.Join(dir, controlName)
	data, err := os.ReadFile(name)
	if err != nil {
		return nil, err
	}
	var c controlFile
	if err := json.Unmarshal(data, &c); err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	if address, err := netip.ParseAddrPort(c.Address); err != nil || !address.Addr().IsLoopback() {
		return nil, fmt.Errorf("%s: %q is no loopback address", name, c.Address)
	}
	isRemote := func(name string) bool { return withoutEndpoint(name) == withoutEndpoint(remoteName(remote)) }
	if remote != "" && !slices.ContainsFunc(c.Remotes[:], isRemote) {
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

type controlClient struct{ controlFile }

func (c controlClient) Usage(ctx context.Context) (Usage, error) {
	usage, err := callControl[Usage](ctx, c.controlFile, "/usage", controlRequest{})
	usage.Startup = mirror.StartupResult{}
	return usage, err
}

func (c controlClient) Verify(ctx context.Context, repair bool) (Verification, error) {
	return callControl[Verification](ctx, c.controlFile, "/verify", controlRequest{Repair: repair})
}

func (c controlClient) Compare(ctx context.Context, repair bool) (Verification, error) {
	return callControl[Verification](ctx, c.controlFile, "/compare", controlRequest{Repair: repair})
}

func (c controlClient) Scan(ctx context.Context) (mirror.ScanResult, error) {
	return callControl[mirror.ScanResult](ctx, c.controlFile, "/scan", controlRequest{})
}

func (c controlClient) Evict(ctx context.Context, paths []objectstore.Path) (int, error) {
	return callControl[int](ctx, c.controlFile, "/evict", controlRequest{Paths: paths})
}

func callControl[T any](ctx context.Context, c controlFile, path string, request controlRequest) (none T, _ error) {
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
