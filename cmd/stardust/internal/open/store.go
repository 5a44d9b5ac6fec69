package open

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/base/fileurl"
	"github.com/stardustdb/stardust/internal/base/redact"
	"github.com/stardustdb/stardust/internal/bucketurl"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/file"
)

// WithStore opens the store of a URL as it is and calls fn with it. It must exist.
func (o *Opener) WithStore(ctx context.Context, rawURL string, fn func(objectstore.Store) error) error {
	return o.openStore(ctx, rawURL, rawURL, true, fn)
}

// StoreWithoutRetries opens the store of a URL, which must exist, for a caller that retries by
// itself and calls end when it is done.
func (o *Opener) StoreWithoutRetries(ctx context.Context, rawURL string) (_ objectstore.Store, end func() error, _ error) {
	return o.openURL(ctx, rawURL, rawURL, file.Options{MustExist: true}, objectstore.NoRetries)
}

// openStore opens the store at storeURL, which stands for what text says, and calls fn
// with it. Transient failures are retried a few times. A local directory that is
// missing is made, unless it must exist.
func (o *Opener) openStore(ctx context.Context, text, storeURL string, exists bool, fn func(objectstore.Store) error) error {
	store, end, err := o.openURL(ctx, text, storeURL, file.Options{MustExist: exists}, CommandRetries)
	if err != nil {
		return err
	}
	err = fn(store)
	if closed := end(); err == nil {
		err = AboutStore(text, closed)
	}
	return err
}

// access returns how the flags say that stores are reached. Failed calls are repeated up to retries times.
func (o *Opener) access(retries objectstore.Retries) bucketurl.Access {
	return bucketurl.Access{Bandwidth: o.Bandwidth, Outage: o.Outage, Retries: retries, Stall: o.Stall, KnownDir: o.KnownDir, StoredURL: o.storedURL}
}

// openURL opens the store at storeURL, which the caller must close. Failed calls are repeated up to retries times.
// The URL counts as named by the user, so one from a file must have passed [Opener.CheckStoredURL].
func (o *Opener) openURL(ctx context.Context, text, storeURL string, files file.Options, retries objectstore.Retries) (objectstore.Store, func() error, error) {
	store, end, err := o.access(retries).OpenStore(ctx, text, storeURL, files)
	return store, end, openingError(text, err)
}

// CheckStoredURL refuses a URL that a database file has stored, unless this user has named its endpoint before.
func (o *Opener) CheckStoredURL(stored string) error {
	if o.access(0).IsNamed(stored) {
		return nil
	}
	return unnamedEndpointError(stored)
}

func unnamedEndpointError(stored string) error {
	return fmt.Errorf("the file's bucket is at an endpoint that you have never named, and that would get your credentials; "+
		"if you trust it, give its URL, for example with --upstream, or run once: %s", ui.Command("store", "ls", Redacted(stored)))
}

// NoteStoredURL says that the command will open a file's URL without [Opener.CheckStoredURL], so that its
// endpoint does not come to count as named.
func (o *Opener) NoteStoredURL(stored string) { o.storedURL = stored }

// DefaultOutageTimeout is how long a job waits for a bucket.
const DefaultOutageTimeout = 10 * time.Minute

// NewOutage lets a job that ends with ctx wait for its bucket, and tell a terminal so.
func NewOutage(ctx context.Context, t *ui.Terminal, timeout time.Duration) *bucketurl.Outage {
	return bucketurl.NewJobOutage(ctx, timeout, func(url string, left time.Duration, err error) {
		t.Notice("waiting up to %v for the bucket (--outage-timeout): %v", left, AboutStore(url, err))
	})
}

// WithPrefix opens everything under a URL as a store. A local directory that is missing
// is made when it is to be written to, and refused otherwise.
func (o *Opener) WithPrefix(ctx context.Context, rawURL string, write bool, fn func(objectstore.Store) error) error {
	return o.WithPrefixOptions(ctx, rawURL, file.Options{MustExist: !write}, fn)
}

// WithPrefixOptions is WithPrefix with options for a local directory.
func (o *Opener) WithPrefixOptions(ctx context.Context, rawURL string, files file.Options, fn func(objectstore.Store) error) error {
	store, end, err := o.openPrefix(ctx, rawURL, files, CommandRetries)
	if err != nil {
		return err
	}
	err = bucketurl.BlameEndpoint(ctx, store, fn(store))
	if closed := end(); err == nil {
		err = closed
	}
	return AboutStore(rawURL, err)
}

// openPrefix opens everything under a URL as a store, which the caller must close. Failed calls are repeated up to
// retries times.
func (o *Opener) openPrefix(ctx context.Context, rawURL string, files file.Options, retries objectstore.Retries) (objectstore.Store, func() error, error) {
	store, end, err := o.access(retries).OpenPrefix(ctx, rawURL, files)
	return store, end, openingError(rawURL, err)
}

// WithObject opens the store that holds the object of a URL and calls fn with it
// and the object's path in it. name completes a URL that is a directory's.
func (o *Opener) WithObject(ctx context.Context, rawURL, name string, write bool, fn func(objectstore.Store, objectstore.Path) error) error {
	l, err := bucketurl.Locate(rawURL, true)
	if err != nil {
		return asUsage(err)
	}
	path, err := l.ObjectPath(name)
	if err != nil {
		return asUsage(err)
	}
	return o.openStore(ctx, rawURL, l.Store(), !write, func(store objectstore.Store) error {
		return AboutStore(rawURL, fn(store, path))
	})
}

// CommandRetries is how often a command repeats a call that failed for a transient
// reason; somebody is waiting for the outcome.
const CommandRetries = 8

// Listed yields what is in a store, except the folders of other stores that
// were made within a local one.
func Listed(ctx context.Context, store objectstore.Store) iter.Seq2[objectstore.ObjectMeta, error] {
	local := strings.HasPrefix(store.String(), "file:")
	return func(yield func(objectstore.ObjectMeta, error) bool) {
		for meta, err := range store.List(ctx, nil) {
			if err == nil && local && strings.Contains("/"+meta.Path.String(), "/"+file.Folder+"/") {
				continue
			}
			if !yield(meta, err) {
				return
			}
		}
	}
}

// storeError says which URL, object or directory a store's error is about:
// once, however many layers have described it.
type storeError struct {
	subject string
	err     error
}

func (s *storeError) Error() string {
	if _, link := errors.AsType[*os.LinkError](s.err); link && errors.Is(s.err, objectstore.ErrUnsupported) {
		return s.subject + ": a bucket needs hard links, which this disk lacks; a database file works there, so name one such as DIR/backup.stardust"
	}
	call, err := innermostCall(s.err)
	if !strings.HasSuffix(s.subject, call.Path) && !strings.HasSuffix(WithoutQuery(s.subject), call.Path) {
		return s.subject + ": " + call.Path + ": " + storeReason(call, err)
	}
	return s.subject + ": " + storeReason(call, err)
}

func (s *storeError) Unwrap() error { return s.err }

// AboutStore says what an error of a store is about; nil stays nil, and an error
// that names its subject already stays as it is.
func AboutStore(subject string, err error) error {
	var named *storeError
	if err == nil || errors.As(err, &named) || ui.IsUsage(err) {
		return err
	}
	return &storeError{Redacted(subject), err}
}

// openingError adds the URL to the error of a store that does not open. A URL that makes no sense is a usage error.
func openingError(rawURL string, err error) error {
	named := AboutStore(rawURL, asUsage(err))
	if bucketurl.IsMistake(err) && !ui.IsUsage(named) {
		return ui.Usage(named)
	}
	return named
}

// asUsage makes a usage error of one about the syntax of a URL, and returns any other as it is.
func asUsage(err error) error {
	if _, isSyntax := errors.AsType[*bucketurl.SyntaxError](err); isSyntax {
		return ui.Usage(err)
	}
	return err
}

// innermostCall returns the call of a store that failed first, and why it did. The call
// is empty when err did not come from a store call.
func innermostCall(err error) (objectstore.Error, error) {
	var innermost objectstore.Error
	for {
		var call *objectstore.Error
		if !errors.As(err, &call) {
			return innermost, err
		}
		innermost, err = *call, call.Err
	}
}

// storeReason returns why a call of a store failed, in words.
func storeReason(call objectstore.Error, err error) string {
	var local *mirror.Local
	switch {
	case call.Op == "open" && errors.Is(err, objectstore.ErrNotFound):
		return "there is no such directory"
	case errors.As(err, &local) && local.Path != "":
		return ui.Explain(local.Source)
	case errors.As(err, &local):
		return local.Op + ": " + ui.Explain(local.Source)
	}
	if reason := serverReason(call.Store, err); reason != "" {
		return redact.Detail(err, reason)
	}
	text := ui.Explain(err)
	for _, label := range []string{objectstore.ErrInvalidOption.Error() + ": ", "invalid mirror configuration: "} {
		text = strings.TrimPrefix(text, label)
	}
	return text
}

// serverReason returns the reason that a server, or the network, gave,
// without the SDK's description of the request; empty if there is none.
func serverReason(store string, err error) string {
	kind := ""
	for _, sentinel := range []error{
		objectstore.ErrAlreadyExists, objectstore.ErrNotFound, objectstore.ErrPrecondition,
		objectstore.ErrClock, objectstore.ErrUnauthenticated, objectstore.ErrPermissionDenied,
		objectstore.ErrNoCreateOnly, objectstore.ErrUnsupported,
	} {
		if errors.Is(err, sentinel) {
			kind = sentinel.Error()
			break
		}
	}
	var answer interface{ ErrorCode() string }
	var network *net.OpError
	switch {
	case errors.As(err, &answer):
		code := answer.ErrorCode()
		if message, ok := answer.(interface{ ErrorMessage() string }); ok && !slices.Contains([]string{"", code, "UnknownError"}, message.ErrorMessage()) {
			code += ": " + strings.TrimSuffix(message.ErrorMessage(), ".")
		}
		switch {
		case errors.Is(err, objectstore.ErrAlreadyExists):
			return kind
		case kind != "":
			return kind + " (" + code + ")"
		}
		return code
	case errors.Is(err, objectstore.ErrUnauthenticated) && strings.HasPrefix(store, "s3:"):
		return kind + "; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or a profile"
	case errors.As(err, &network):
		return network.Error()
	}
	for ; err != nil; err = errors.Unwrap(err) {
		if errors.Unwrap(err) == objectstore.ErrInvalidOption { // a mistake that the driver has noticed
			return strings.TrimPrefix(err.Error(), objectstore.ErrInvalidOption.Error()+": ")
		}
	}
	return ""
}

// Redacted returns a URL without the secret that somebody may have put into it.
func Redacted(rawURL string) string { return redact.Text(rawURL) }

// WithoutQuery returns a URL without its parameters, and a path as it is.
func WithoutQuery(rawURL string) string {
	if !fileurl.IsPath(rawURL) {
		rawURL, _, _ = strings.Cut(rawURL, "?")
	}
	return rawURL
}
