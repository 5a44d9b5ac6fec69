package sidecar

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"encoding/json"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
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

// control is the JSON in CONTROL.
type control struct {
	Address string `json:"address"`
	Token   string `json:"token"`
	// Remotes are the mirror's identity and its upstream, as remoteName spells them. Release 0.5 writes none.
	Remotes []string `json:"remotes,omitempty"`
}

// remoteName returns an identity without what LOCK's check ignores: credentials, and a slash at the end.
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

// ServeControl lets other processes maintain m, whose directory is dir; see [DialControl]. It listens
// on a loopback port, for those who can read a token in the directory. Call stop before closing m.
// A failure is logged: the mirror works without.
func ServeControl(ctx context.Context, m *mirror.Mirror, dir string, logger *slog.Logger) (stop func()) {
	listener, err := (&net.ListenConfig{}).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		logger.Warn("cannot listen for maintenance commands", "error", err)
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	remotes := []string{remoteName(m.Handle().Identity()), remoteName(m.Handle().Remote().String())}
	c, name := control{listener.Addr().String(), rand.Text(), remotes}, filepath.Join(dir, controlName)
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
func (c control) isWrittenTo(name string) bool {
	data, _ := os.ReadFile(name) // an unreadable file counts as missing
	return strings.Contains(string(data), c.Token)
}

func (c control) write(name string) error {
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

func (c control) handler(m maintainer) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if subtle.ConstantTimeCompare([]byte(r.Header.Get("Authorization")), []byte("Bearer "+c.Token)) != 1 {
			writePlainText(w, http.StatusUnauthorized, "the token is not that of the directory's CONTROL\n")
			return
		}
		var request controlRequest
		if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxControlRequest)).Decode(&request); err != nil {
			writePlainText(w, http.StatusBadRequest, err.Error()+"\n")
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
		_ = json.NewEncoder(w).Encode(controlAnswer[any]{result, textOf(err)}) // fails only if the client is gone
	}
}
