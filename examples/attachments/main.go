// Command attachments is a small service that keeps uploads in a database. Several of it may run on
// one file. It has no accounts, so it listens on loopback.
//
//	attachments FILE PORT
//
//	PUT    /NAME        stores the body
//	GET    /NAME        sends it, with ranges and 304
//	GET    /            lists all names
//	DELETE /NAME        removes it; history keeps it
//	POST   /            stores the files of a form: all of them, or none
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/stardustdb/stardust"
)

func main() {
	if len(os.Args) != 3 {
		fmt.Fprintln(os.Stderr, "usage: attachments FILE PORT")
		os.Exit(2)
	}
	if err := run(os.Args[1], os.Args[2]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(file, port string) (err error) {
	db, tree, err := stardust.OpenTree(file, &stardust.Options{Shared: true})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, db.Close()) }()

	listener, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", port))
	if err != nil {
		return err
	}
	fmt.Printf("http://%s\n", listener.Addr())
	server := &http.Server{Handler: routes(tree), ReadHeaderTimeout: time.Minute}
	stopped, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(stopped, func() { _ = server.Close() })
	if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

func routes(tree stardust.Tree) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Security-Policy", "sandbox") // an uploaded page must not run
		http.FileServerFS(tree.WithContext(r.Context()).FS()).ServeHTTP(w, r)
	})
	mux.HandleFunc("PUT /{name}", func(w http.ResponseWriter, r *http.Request) {
		_, err := tree.WithContext(r.Context()).Put(r.PathValue("name"), r.Body, nil)
		answer(w, err)
	})
	mux.HandleFunc("DELETE /{name}", func(w http.ResponseWriter, r *http.Request) {
		answer(w, tree.WithContext(r.Context()).Delete(r.PathValue("name"), nil))
	})
	mux.HandleFunc("POST /{$}", func(w http.ResponseWriter, r *http.Request) {
		_, err := tree.WithContext(r.Context()).Transact(func(b *stardust.Batch) error { return putForm(b, r) })
		answer(w, err)
	})
	return http.NewCrossOriginProtection().Handler(mux)
}

// putForm adds the files of a form to a batch. None may exist yet.
func putForm(b *stardust.Batch, r *http.Request) error {
	form, err := r.MultipartReader()
	if err != nil {
		return err
	}
	for {
		part, err := form.NextPart()
		if err == io.EOF {
			return nil
		}
		if err == nil && part.FileName() != "" {
			err = b.Put(part.FileName(), part, &stardust.PutOptions{New: true})
		}
		if err != nil {
			return err
		}
	}
}

func answer(w http.ResponseWriter, err error) {
	_, ofDatabase := errors.AsType[*stardust.Error](err)
	switch {
	case err == nil:
		w.WriteHeader(http.StatusNoContent)
	case errors.Is(err, fs.ErrNotExist):
		http.Error(w, err.Error(), http.StatusNotFound)
	case errors.Is(err, fs.ErrExist):
		http.Error(w, err.Error(), http.StatusConflict)
	case errors.Is(err, fs.ErrInvalid), !ofDatabase:
		http.Error(w, err.Error(), http.StatusBadRequest)
	default:
		slog.Error("request failed", "error", err)
		http.Error(w, "the database has failed", http.StatusInternalServerError)
	}
}
