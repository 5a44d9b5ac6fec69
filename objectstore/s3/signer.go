package s3

import (
	"context"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
)

// signerBySecret signs requests with a new signer whenever the secret changes. The SDK's signer keeps its derived key
// for as long as the access key and the day stay the same.
type signerBySecret struct {
	current atomic.Pointer[secretSigner]
}

type secretSigner struct {
	*v4.Signer
	secret string
}

// SignHTTP implements s3.HTTPSignerV4.
func (s *signerBySecret) SignHTTP(
	ctx context.Context, keys aws.Credentials, request *http.Request, payloadHash, service, region string, //nolint:gocritic // the interface passes them by value
	at time.Time, options ...func(*v4.SignerOptions),
) error {
	signer := s.current.Load()
	if signer == nil || signer.secret != keys.SecretAccessKey {
		signer = &secretSigner{v4.NewSigner(func(o *v4.SignerOptions) { o.DisableURIPathEscaping = true }), keys.SecretAccessKey}
		s.current.Store(signer)
	}
	return signer.SignHTTP(ctx, keys, request, payloadHash, service, region, at, options...)
}
