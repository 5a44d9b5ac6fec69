package open

import (
	"context"
	"errors"
	"io"
	"net"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/base/fileurl"
	"github.com/stardustdb/stardust/internal/base/redact"
	"github.com/stardustdb/stardust/internal/store/prefix"
	"github.com/stardustdb/stardust/internal/store/throttle"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/azure"
	"github.com/stardustdb/stardust/objectstore/file"
	"github.com/stardustdb/stardust/objectstore/gcs"
	"github.com/stardustdb/stardust/objectstore/memory"
	"github.com/stardustdb/stardust/objectstore/registry"
	"github.com/stardustdb/stardust/objectstore/s3"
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

// openURL opens the store at storeURL, which the caller must close. Failed calls are repeated up to retries times.
// The URL counts as named by the user, so one from a file must have passed [Opener.CheckStoredURL].
func (o *Opener) openURL(ctx context.Context, text, storeURL string, files file.Options, retries objectstore.Retries) (objectstore.Store, func() error, error) {
	store, closer, err := driverRegistry(files, o.Bandwidth, o.Outage.silenceTimeout()).Open(ctx, storeURL, &registry.Options{
		Retry: o.Outage.retryOptions(text, retries),
	})
	if err != nil {
		return nil, nil, openingError(text, err)
	}
	o.rememberEndpoint(storeURL)
	return store, closer.Close, nil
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
	err = blameEndpoint(ctx, store, fn(store))
	if closed := end(); err == nil {
		err = closed
	}
	return AboutStore(rawURL, err)
}

// openPrefix opens everything under a URL as a store, which the caller must close. Failed calls are repeated up to
// retries times.
func (o *Opener) openPrefix(ctx context.Context, rawURL string, files file.Options, retries objectstore.Retries) (objectstore.Store, func() error, error) {
	l, err := Locate(rawURL, false)
	if err != nil {
		return nil, nil, err
	}
	store, end, err := o.openURL(ctx, rawURL, l.store, files, retries)
	if err != nil {
		return nil, nil, err
	}
	below, err := l.prefix()
	if err == nil && below != "" {
		if files.MustExist {
			err = l.checkDirectory()
		}
		store = prefix.New(store, below)
	}
	if err != nil {
		return nil, nil, errors.Join(err, end())
	}
	return store, end, nil
}

// WithObject opens the store that holds the object of a URL and calls fn with it
// and the object's path in it. name completes a URL that is a directory's.
func (o *Opener) WithObject(ctx context.Context, rawURL, name string, write bool, fn func(objectstore.Store, objectstore.Path) error) error {
	l, err := Locate(rawURL, true)
	if err != nil {
		return err
	}
	path, err := l.objectPath(name)
	if err != nil {
		return err
	}
	return o.openStore(ctx, rawURL, l.store, !write, func(store objectstore.Store) error {
		return AboutStore(rawURL, fn(store, path))
	})
}

// CommandRetries is how often a command repeats a call that failed for a transient
// reason; somebody is waiting for the outcome.
const CommandRetries = 8

// Registry returns the stores that commands take URLs of.
func Registry(files file.Options) *registry.Registry {
	return driverRegistry(files, objectstore.Bandwidth{}, 0)
}

func driverRegistry(files file.Options, bandwidth objectstore.Bandwidth, silence time.Duration) *registry.Registry {
	r := &registry.Registry{}
	r.Register("s3", s3.Opener(&s3.Options{Silence: silence, Bandwidth: bandwidth}))
	r.Register("gs", gcs.Opener(&gcs.Options{Silence: silence, Bandwidth: bandwidth}))
	r.Register("az", azure.Opener(&azure.Options{Silence: silence, Bandwidth: bandwidth}))
	r.Register("file", throttled(file.Opener(&files), bandwidth))
	r.Register("memory", memory.Opener(nil))
	return r
}

// throttled limits the bandwidth of a store driver that has no option for that: a directory may be
// on another machine.
func throttled(open registry.Opener, bandwidth objectstore.Bandwidth) registry.Opener {
	return func(ctx context.Context, u *url.URL, params *registry.Params) (objectstore.Store, io.Closer, string, error) {
		store, closer, prefix, err := open(ctx, u, params)
		if err == nil && bandwidth != (objectstore.Bandwidth{}) {
			store = throttle.New(store, &throttle.Options{Bandwidth: bandwidth})
		}
		return store, closer, prefix, err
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
	named := AboutStore(rawURL, err)
	if errors.Is(err, objectstore.ErrInvalidOption) || errors.Is(err, objectstore.ErrInvalidPath) {
		return ui.Usage(named)
	}
	return named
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
