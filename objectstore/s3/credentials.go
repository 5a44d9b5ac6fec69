package s3

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials/processcreds"
	"github.com/aws/smithy-go"
	"github.com/aws/smithy-go/middleware"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/stardustdb/stardust/internal/base/redact"
	"github.com/stardustdb/stardust/internal/store/wire"
	"github.com/stardustdb/stardust/objectstore"
)

// rotating reads keys that came from a shared file again when that has changed. The SDK takes
// them for permanent, but tools that hand out temporary ones rewrite the file.
type rotating struct {
	lease   *wire.Lease[aws.Credentials] // of what the SDK finds
	profile string
	files   [2]string // of credentials and of configuration
	secrets *redact.Secrets

	mu     sync.Mutex
	seen   [2]fs.FileInfo // nil for a missing file
	latest *aws.Credentials
}

// newRotating is called before the SDK reads the files, so that no change is missed.
func newRotating(profile string, secrets *redact.Secrets) *rotating {
	r := &rotating{
		profile: cmp.Or(profile, os.Getenv("AWS_PROFILE"), os.Getenv("AWS_DEFAULT_PROFILE"), config.DefaultSharedConfigProfile),
		files: [2]string{
			cmp.Or(os.Getenv("AWS_SHARED_CREDENTIALS_FILE"), config.DefaultSharedCredentialsFilename()),
			cmp.Or(os.Getenv("AWS_CONFIG_FILE"), config.DefaultSharedConfigFilename()),
		},
		secrets: secrets,
	}
	r.changed()
	return r
}

// changed reports whether a file differs from when it was last called.
func (r *rotating) changed() (changed bool) {
	for i, name := range r.files {
		now, _ := os.Stat(name) // nil if it is missing
		was := r.seen[i]
		same := now == nil && was == nil ||
			now != nil && was != nil && os.SameFile(now, was) && now.Size() == was.Size() && now.ModTime().Equal(was.ModTime())
		r.seen[i], changed = now, changed || !same
	}
	return changed
}

// Retrieve implements aws.CredentialsProvider. While the files have no keys, as when they are
// being written, the last ones stay in use.
func (r *rotating) Retrieve(ctx context.Context) (aws.Credentials, error) {
	value, err := r.lease.Get(ctx)
	if err != nil || !isFromFile(value) {
		return value, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.changed() {
		shared, err := config.LoadSharedConfigProfile(ctx, r.profile, func(o *config.LoadSharedConfigOptions) {
			o.CredentialsFiles, o.ConfigFiles = r.files[:1], r.files[1:]
		})
		if err == nil && shared.Credentials.HasKeys() {
			r.secrets.Add(shared.Credentials.SecretAccessKey, shared.Credentials.SessionToken)
			r.latest = &shared.Credentials
		}
	}
	if r.latest != nil {
		return *r.latest, nil
	}
	return value, nil
}

func isFromFile(value aws.Credentials) bool {
	return strings.HasPrefix(value.Source, "SharedConfigCredentials")
}

// watch adds a step to a request that learns how the server takes its credentials.
func (r *rotating) watch(stack *middleware.Stack) error {
	return stack.Finalize.Add(middleware.FinalizeMiddlewareFunc("StardustCredentials", r.observe), middleware.After)
}

func (r *rotating) observe(ctx context.Context, in middleware.FinalizeInput, next middleware.FinalizeHandler) (
	middleware.FinalizeOutput, middleware.Metadata, error,
) {
	out, metadata, err := next.HandleFinalize(ctx, in)
	request, signed := in.Request.(*smithyhttp.Request)
	switch kind := classify(err); {
	case kind == nil, errors.Is(kind, objectstore.ErrNotFound), errors.Is(kind, objectstore.ErrPrecondition):
		r.lease.Accepted()
	case signed && errors.Is(kind, objectstore.ErrUnauthenticated):
		err = r.refused(ctx, request.Header, err)
	}
	return out, metadata, err
}

// refused returns the error of a request whose credentials were refused. It is transient if there are new ones.
func (r *rotating) refused(ctx context.Context, sent http.Header, refusal error) error {
	wasSent := func(c aws.Credentials) bool {
		return strings.Contains(sent.Get("Authorization"), "="+c.AccessKeyID+"/") && sent.Get("X-Amz-Security-Token") == c.SessionToken
	}
	now, err := r.Retrieve(ctx)
	switch {
	case err != nil:
		return err
	case !isFromFile(now):
		return r.lease.Refused(ctx, wasSent, refusal)
	case wasSent(now):
		return refusal
	}
	return objectstore.Transient(refusal, 0)
}

// provider says clearly when there are no credentials, and notes those that there are as secrets.
type provider struct {
	aws.CredentialsProvider
	secrets *redact.Secrets
}

// quotesOutput reports whether an error may quote what a credential_process printed. The SDK does
// that when it cannot decode it. Its other errors have no cause, or that of running the process.
func quotesOutput(err error) bool {
	failure, ok := errors.AsType[*processcreds.ProviderError](err)
	if !ok || errors.Unwrap(failure.Err) == nil {
		return false
	}
	_, exited := errors.AsType[*exec.ExitError](err)
	_, notStarted := errors.AsType[*exec.Error](err)
	return !exited && !notStarted
}

// isSourceBusy reports whether a source of credentials has failed in a way that may pass, instead of refusing them.
func isSourceBusy(err error) bool {
	api, hasCode := errors.AsType[smithy.APIError](err)
	if hasCode && (api.ErrorCode() == "IDPCommunicationError" || isThrottlingCode(api.ErrorCode()) || api.ErrorFault() == smithy.FaultServer) {
		return true
	}
	var answer interface{ HTTPStatusCode() int }
	if !errors.As(err, &answer) {
		return false
	}
	status := answer.HTTPStatusCode()
	return status >= http.StatusInternalServerError || status == http.StatusTooManyRequests || status == http.StatusRequestTimeout
}

func (p *provider) fetch(ctx context.Context) (_ aws.Credentials, ends time.Time, _ error) {
	if cache, ok := p.CredentialsProvider.(*aws.CredentialsCache); ok {
		cache.Invalidate() // it keeps credentials until their last moment
	}
	value, err := p.Retrieve(ctx)
	p.secrets.Add(value.SecretAccessKey, value.SessionToken)
	if wire.HasControl(value.AccessKeyID + value.SessionToken) {
		return aws.Credentials{}, ends, fmt.Errorf("%w: the access key or session token has a line break or another control character; "+
			"if it comes from a file, save that with Unix line ends", objectstore.ErrInvalidOption)
	}
	if quotesOutput(err) {
		err = errors.New("the output of the profile's credential_process is not the JSON of credentials")
	}
	switch {
	case err == nil, ctx.Err() != nil, objectstore.IsTransient(err):
	case isSourceBusy(err):
		err = objectstore.Transient(err, retryAfter(err))
	default:
		err = fmt.Errorf("%w: %w", objectstore.ErrUnauthenticated, err)
	}
	if value.CanExpire {
		ends = value.Expires
	}
	return value, ends, err
}
