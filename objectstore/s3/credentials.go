package s3

import (
	"cmp"
	"context"
	"io/fs"
	"os"
	"strings"
	"sync"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"

	"github.com/stardustdb/stardust/internal/redact"
)

// rotating reads keys that came from a shared file again when that has changed. The SDK takes
// them for permanent, but tools that hand out temporary ones rewrite the file.
type rotating struct {
	first   aws.CredentialsProvider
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
	value, err := r.first.Retrieve(ctx)
	if err != nil || !strings.HasPrefix(value.Source, "SharedConfigCredentials") {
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
