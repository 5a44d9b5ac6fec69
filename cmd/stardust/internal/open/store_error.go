package open

import (
	"errors"
	"net"
	"os"
	"slices"
	"strings"

	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/base/fileurl"
	"github.com/stardustdb/stardust/internal/base/redact"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
)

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

// aboutOpening is AboutStore for a store that does not open. A URL that makes
// no sense is a usage error.
func aboutOpening(rawURL string, err error) error {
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
