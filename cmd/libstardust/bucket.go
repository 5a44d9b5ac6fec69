//go:build cgo

package main

// #include "cgo.h"
import "C"

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/internal/base/dust"
	"github.com/stardustdb/stardust/internal/base/redact"
	"github.com/stardustdb/stardust/internal/bucketurl"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/documents"
	"github.com/stardustdb/stardust/objectstore"
)

// The error codes of opening a URL.
const (
	codeNoDatabase   = "no_database"
	codeAccessDenied = "access_denied"
)

// defaultURLBudget is the memory budget of a URL, in bytes. It is below a file's, since downloads take memory beside it,
// and each of a pool's workers has its own.
const defaultURLBudget = 64 << 20

// openURL opens the database at a bucket's URL for o. ctx ends the opening.
func (o *sharedDatabase) openURL(ctx context.Context, url string, options *documents.Opening) error {
	if options.Temporary {
		return newError(stardust.StatusInvalidArgument, "temporary: a temporary database is a local file, and takes no URL")
	}
	copyEnvironment()
	log, database := options.Logger, options.Options
	database.MemoryBudget = cmp.Or(database.MemoryBudget, defaultURLBudget)
	unlistCache := hideDirectoryFromForks(bucketurl.ReplicasDir())
	opened, err := bucketurl.Open(ctx, url, &bucketurl.Options{
		Access: accessOf(options), Database: database, Create: options.Create && !options.MustExist, CacheSize: options.CacheSize, OnDemand: true,
		Problem: bucketProblem(log), Warning: func(err error) { log.Warn(explainWarning(url, err)) },
	})
	if err != nil {
		unlistCache()
		return openingError(ctx, url, err)
	}
	unlistSlot := hideDirectoryFromForks(filepath.Dir(opened.Path)) // it is elsewhere if the cache cannot be written
	o.db, o.bucket, o.url, o.dir, o.downloads = opened.DB, opened, redact.URL(url), filepath.Dir(opened.Path), true
	o.end = func() error {
		defer unlistCache()
		defer unlistSlot()
		return opened.Close()
	}
	return nil
}

// enableFetching lets a partial file read what it lacks from its bucket. The holder of a live file does that for all.
func (o *sharedDatabase) enableFetching(options *documents.Opening) error {
	if (*core.DB)(o.db).Replica().IsLive() {
		return nil
	}
	keep, err := bucketdb.Kept(context.Background(), o.db)
	if err != nil || keep == bucketdb.KeepAll {
		return nil //nolint:nilerr // a damaged file must still open, so that it can be checked
	}
	copyEnvironment()
	stop, err := bucketurl.Fetch(context.Background(), o.db, &bucketurl.FetchOptions{
		Access: accessOf(options), Problem: bucketProblem(options.Logger), Refuse: unnamedEndpointError,
	})
	if stop != nil {
		closeFile := o.end
		o.downloads, o.end = true, func() error { return cmp.Or(stop(), closeFile()) }
	}
	return err
}

func accessOf(options *documents.Opening) bucketurl.Access {
	notice := func(url string, left time.Duration, err error) {
		options.Logger.Warn("waiting for the bucket", "url", redact.URL(url), "limit", left, "error", err)
	}
	return bucketurl.Access{Storage: options.Storage, KnownDir: bucketurl.KnownDir(), Outage: bucketurl.NewOutage(options.OutageTimeout, notice)}
}

func bucketProblem(log *slog.Logger) func(error) {
	return func(err error) { log.Warn("a problem with the bucket", "error", err) }
}

func explainWarning(url string, err error) string {
	text := redact.URL(url) + ": " + err.Error()
	if errors.Is(err, bucketdb.ErrLostCommits) {
		text += "; this machine's cache still has them, and stardust check says what to do"
	}
	return text
}

func unnamedEndpointError(origin string) error {
	return fmt.Errorf("the file's bucket is at an endpoint that you have never named, and that would get your credentials; "+
		"if you trust it, open %s once", redact.URL(origin))
}

// openingError gives an error of opening a URL its status. Only a bucket that has answered can make that "not found".
func openingError(ctx context.Context, url string, err error) error {
	coded := func(status stardust.Status, code, advice string) error {
		return &stardust.Error{Status: status, Code: code, Op: "open", Message: redact.Text(url+": "+err.Error()) + advice}
	}
	isOneOf := func(targets ...error) bool {
		for _, target := range targets {
			if errors.Is(err, target) {
				return true
			}
		}
		return false
	}
	own, isOwn := errors.AsType[*stardust.Error](err)
	switch {
	case ctx.Err() != nil:
		return &stardust.Error{Status: stardust.StatusCanceled, Op: "open", Err: ctx.Err()}
	case isOneOf(bucketdb.ErrDamaged):
		return coded(stardust.StatusEvaluationFailed, "", "")
	case isOneOf(bucketdb.ErrNoDatabase, bucketurl.ErrNoDirectory) || isMissingStore(err):
		return coded(stardust.StatusNotFound, codeNoDatabase, "; check the URL, or make the database with the option create")
	case isOneOf(objectstore.ErrNoBucket):
		return coded(stardust.StatusNotFound, codeNoDatabase, "; check the URL")
	case isAccessDenied(err):
		return coded(stardust.StatusUnavailable, codeAccessDenied, "")
	case isOneOf(bucketdb.ErrWasEncrypted):
		return coded(stardust.StatusInvalidArgument, stardust.CodeNotEncrypted, "; if a plain one is meant, say so with stardust create URL --plain")
	case isOneOf(bucketdb.ErrNewer):
		return coded(stardust.StatusInvalidArgument, stardust.CodeNewerFormat, "")
	case bucketurl.IsMistake(err), isOneOf(objectstore.ErrRedirected, objectstore.ErrUnsupported, bucketurl.ErrNotDirectory):
		return coded(stardust.StatusInvalidArgument, "", "")
	case isOwn && own.Status != stardust.StatusNotFound:
		return own
	case objectstore.IsTransient(err), objectstore.IsNonRetryable(err), isOneOf(context.DeadlineExceeded):
		return coded(stardust.StatusUnavailable, stardust.CodeNotLocal, "; try again when the bucket is reachable")
	}
	return coded(stardust.StatusIO, asError(err).Code, "")
}

func isAccessDenied(err error) bool {
	return errors.Is(err, objectstore.ErrUnauthenticated) || errors.Is(err, objectstore.ErrPermissionDenied) || errors.Is(err, objectstore.ErrClock)
}

// withAccessCode gives the code access_denied to a read or write whose credentials the bucket has refused. Programs take
// the other two codes for an outage, and try again.
func withAccessCode(e *stardust.Error) *stardust.Error {
	if e.Code != stardust.CodeNotLocal && e.Code != bucketdb.CodeNotWritten || !isAccessDenied(e) {
		return e
	}
	named := *e
	named.Status, named.Code = stardust.StatusUnavailable, codeAccessDenied
	return &named
}

// isMissingStore reports whether the directory of a file: URL does not exist.
func isMissingStore(err error) bool {
	call, ok := errors.AsType[*objectstore.Error](err)
	return ok && call.Op == "open" && errors.Is(err, objectstore.ErrNotFound)
}

//export stardust_db_downloads
func stardust_db_downloads(handle C.stardust_db) C.int {
	d, err := databaseOf(handle)
	if err == nil && d.downloads {
		return 1
	}
	return 0
}

//export stardust_snapshot_prefetch
func stardust_snapshot_prefetch(handle C.stardust_snapshot, paths C.stardust_document, count *C.int64_t) C.stardust_result {
	if count == nil {
		return fail(nullArgumentError("count"))
	}
	s, badSnapshot := lookUpHandle[*snapshot](table, uint64(handle))
	names, badPaths := pathsOf(paths)
	if err := cmp.Or(badSnapshot, badPaths); err != nil {
		return fail(err)
	}
	*count = C.int64_t(core.Tree(s.view.Tree()).PrefetchFiles(names))
	return 0
}

//export stardust_snapshot_prefetch_all
func stardust_snapshot_prefetch_all(handle C.stardust_snapshot, paths C.stardust_document, watch *C.stardust_const_watch) C.stardust_result {
	s, badSnapshot := lookUpHandle[*snapshot](table, uint64(handle))
	names, badPaths := pathsOf(paths)
	if err := cmp.Or(badSnapshot, badPaths); err != nil {
		return fail(err)
	}
	return runWithCallbacks(s.database, callbacksOf(watch), func(ctx context.Context, w *callbackRunner) (*stardust.Document, error) {
		return nil, core.Tree(s.view.Tree().WithContext(ctx)).PrefetchAll(names, func(p core.PrefetchProgress) {
			w.progress(C.stardust_progress{files: C.int64_t(p.Files), bytes: C.int64_t(p.Bytes), total_bytes: C.int64_t(p.TotalBytes)})
		})
	})
}

// pathsOf returns the paths in a document that is an array of them.
func pathsOf(handle C.stardust_document) (paths []string, _ error) {
	given, err := borrowDocument(handle, false)
	if err != nil {
		return nil, err
	}
	list, err := documents.Root(given)
	isValid := list.Kind() == dust.Array
	for _, item := range list.Items() {
		path, isText := item.Text()
		paths, isValid = append(paths, withoutDots(path)), isValid && isText
	}
	if err == nil && !isValid {
		err = newError(stardust.StatusInvalidArgument, "paths: must be an array of strings")
	}
	return paths, err
}

// prefetchBesideCatchUp is [core.Tree.PrefetchBesideCatchUp] for the database of a URL. Others have no such wait to save.
func (p objectPath) prefetchBesideCatchUp() (finish func(isNeeded bool)) {
	if p.of.bucket == nil {
		return func(bool) {}
	}
	return core.Tree(p.tree()).PrefetchBesideCatchUp(p.path)
}
