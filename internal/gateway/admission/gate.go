// Package admission lets an HTTP server take only the work that it has file descriptors for, and
// answer the rest.
//
// The problem: a connection takes a descriptor, and so does a body that waits in a temporary file.
// A process that has none left fails its commits, and cannot even accept a connection to say so.
//
// The descriptors that are free at the start are divided into three parts:
//
//   - The reserve is never given out. It is for commits, logs and the store behind the server.
//   - The pool is for admitted connections and for the files of their requests. Connections alone
//     cannot empty it, so some uploads always go on.
//   - The lobby is for connections that were not admitted. Each gets one answer and is closed.
//
// A new connection goes through these steps:
//
//  1. It is admitted if its address has a share left and the pool has a descriptor. A connection
//     that has long been idle is closed to make room.
//  2. Otherwise it goes to the lobby. If that is full, a connection that has its answer leaves, or
//     else one that has not sent a request in time.
//  3. When its request has arrived, step 1 is tried again. If that fails, the request is refused.
//
// An upload that lacks only descriptors is not refused at once. It queues, and waits as long as the
// queue moves.
package admission

import (
	"container/list"
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/stardustdb/stardust/internal/base/system"
)

const (
	// reservePerStore is how many descriptors a database or a mirror may open beside those that it has at rest.
	reservePerStore = 32
	// reserveOfProcess is how many descriptors are reserved for all else, such as the file of accounts and name
	// lookups.
	reserveOfProcess = 32
	// largestLobby bounds the memory that refused connections take.
	largestLobby = 2048
)

// Gate admits the connections and requests of one server. It may be used concurrently.
type Gate struct {
	// SmallBody is the size in bytes below which a PUT opens no file. Set it before the server starts.
	SmallBody int64

	log *slog.Logger

	pool           int // descriptors for admitted connections and their files
	maxConnections int // how many descriptors of the pool connections may take
	lobbySize      int

	// Uploads that have their connection do not queue behind those that wait for one.
	forConnection, forFiles uploadQueue

	mu          sync.Mutex
	connections int       // the admitted connections
	files       int       // the files that admitted requests may open
	idle        list.List // of the admitted *conn between two requests, longest first
	waiting     list.List // of the *conn in the lobby that have no answer yet, oldest first
	queued      list.List // of the *conn in the lobby whose upload is in a queue
	answered    list.List // of the other *conn in the lobby
	lastSilent  time.Time // when a connection last had to leave the lobby without an answer
	moved       chan struct{}
	reports     map[Limit]*refusalCount
}

// New returns the gate of a server that has so many databases or mirrors open. It logs refusals.
func New(stores int, log *slog.Logger) *Gate {
	free := system.OpenFileLimit() - system.OpenFiles()
	reserve := min(reserveOfProcess+stores*reservePerStore, free/2)
	return newGate(free-reserve, log)
}

func newGate(descriptors int, log *slog.Logger) *Gate {
	g := &Gate{log: log, moved: make(chan struct{}, 1), reports: make(map[Limit]*refusalCount)}
	g.forConnection.head, g.forFiles.head = make(chan struct{}, 1), make(chan struct{}, 1)
	g.lobbySize = min(max(descriptors/12, 2), largestLobby)
	g.pool = max(descriptors-g.lobbySize, 1+maxFilesPerRequest)
	g.maxConnections = g.pool - max(g.pool/8, maxFilesPerRequest)
	return g
}

type connKey struct{}

// Watch has a server tell the gate of its connections. Call it before the server starts.
func (g *Gate) Watch(server *http.Server) {
	server.ConnContext = func(ctx context.Context, c net.Conn) context.Context {
		return context.WithValue(ctx, connKey{}, gateConnOf(c))
	}
	server.ConnState = func(c net.Conn, state http.ConnState) {
		g.setIdle(gateConnOf(c), state == http.StateIdle)
	}
}

// gateConnOf returns the connection that a listener of the gate has made, beneath any TLS.
func gateConnOf(c net.Conn) *conn {
	secure, ok := c.(*tls.Conn)
	if ok {
		c = secure.NetConn()
	}
	own, _ := c.(*conn)
	return own
}

// Admit returns a function to call when a request ends. An upload may wait for room. If there is none
// for the request, it returns nil and the limit that is reached. The caller then answers through
// [Gate.Refuse].
func (g *Gate) Admit(r *http.Request) (leave func(), reached Limit) {
	files := maxOpenFilesOf(r)
	c, _ := r.Context().Value(connKey{}).(*conn)
	if c != nil {
		reached = g.admit(c)
	}
	if reached == Descriptors && files > 0 {
		reached = g.queueInLobby(r.Context(), c)
	}
	if reached != None {
		return nil, reached
	}
	if files == 0 || r.Method == http.MethodPut && 0 < r.ContentLength && r.ContentLength < g.SmallBody {
		return func() {}, None
	}
	reached = g.forFiles.wait(r.Context(), func() Limit { return g.reserveDescriptors(files) })
	if reached != None {
		return nil, reached
	}
	return func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.files -= files
	}, None
}

// reserveDescriptors takes descriptors for the files of a request, or returns the limit that is reached.
func (g *Gate) reserveDescriptors(files int) Limit {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.connections+g.files+files > g.pool {
		return Descriptors
	}
	g.files += files
	return None
}

// maxFilesPerRequest is the most files that one request may have open.
const maxFilesPerRequest = 2

// maxOpenFilesOf returns how many files a request may have open at a time.
func maxOpenFilesOf(r *http.Request) int {
	switch {
	case r.Method == http.MethodGet, r.Method == http.MethodHead, r.Method == http.MethodOptions, r.Method == "PROPFIND":
		return 0
	case r.Header.Get("Tus-Resumable") != "":
		return maxFilesPerRequest // the bytes so far, and their description or a spool
	}
	return 1
}
