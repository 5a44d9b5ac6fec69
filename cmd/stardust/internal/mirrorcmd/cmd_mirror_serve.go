package mirrorcmd

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"time"

	"github.com/bmatcuk/doublestar/v4"
	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/gateway/s3"
	"github.com/stardustdb/stardust/gateway/sidecar"
	"github.com/stardustdb/stardust/internal/gateway/control"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
)

// serveFlags are the flags of mirror serve.
type serveFlags struct {
	mirrorFlags
	listen    string
	bucket    string
	accessKey string
	anonymous bool
	readOnly  bool
	writeOnce bool
	immutable []string
	region    string
	certFile  string
	keyFile   string
	poll      time.Duration
	unchecked bool
	requests  int
	calls     int
	bandwidth cli.ByteSize
	origins   []string
}

func newMirrorServeCommand(e *cli.Env) *cobra.Command {
	var f serveFlags
	cmd := &cobra.Command{
		Use:   "serve",
		Short: "Serve a bucket through its mirror, as an S3 endpoint",
		Long: `Serve a bucket through its mirror, as an S3 endpoint: point a program's S3 client
here instead of at the bucket. With --policy slatedb the program is a SlateDB in any
language, and every read of a compacted SST is local.

The bucket confirms each read of a copy with a HEAD request, so no read is stale.
SlateDB's SSTs need no confirming, nor do keys that match --immutable. With
--write-once, you promise that no other client changes objects, and copies answer by
themselves, even while the bucket is down.

Clients sign with the endpoint's own keys: the access key is --access-key or
$` + cli.EnvAccessKey + `, the secret key $` + cli.EnvSecretKey + `. If neither is set,
a pair is generated and printed. Upstream credentials come from the standard AWS
sources.

The endpoint also serves /healthz, /readyz (200 once warming has ended), /metrics (Prometheus:
requests, the mirror, and upstream calls), /status and /status.json. These pages
show names and errors only if you give the two keys as user name and password.
--verbose logs every request and every upstream call. On SIGINT or SIGTERM, the
server finishes active requests and exits.`,
		Example: `  stardust mirror serve --upstream s3://bucket --dir /var/lib/mirror --policy slatedb --root db
  stardust mirror serve --upstream s3://bucket --dir /var/lib/mirror --policy slatedb --root 'tenants/*'
  stardust mirror serve --upstream file:///srv/objects --dir /var/lib/mirror --policy lru --limit 10GiB --write-once`,
		Args: cli.RequireArguments(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := f.check(); err != nil {
				return err
			}
			if err := f.policy.check(cmd); err != nil {
				return err
			}
			if err := f.checkImmutable(); err != nil {
				return err
			}
			if f.requests < 0 {
				return ui.Usagef("--max-requests %d: it cannot be negative", f.requests)
			}
			if f.calls < 0 {
				return ui.Usagef("--upstream-calls %d: it cannot be negative", f.calls)
			}
			if (f.certFile == "") != (f.keyFile == "") {
				return ui.Usagef("--tls-cert and --tls-key go together")
			}
			return serveMirror(cmd.Context(), e, &f)
		},
	}
	f.addFlags(cmd)
	f.policy.addFlags(cmd)
	f.policy.addIdleFlags(cmd)
	addWriteOnceFlag(cmd, &f.writeOnce)
	flags := cmd.Flags()
	flags.StringVar(&f.listen, "listen", "127.0.0.1:9000", "address to listen on; a non-loopback address needs --tls-cert and --tls-key")
	flags.StringVar(&f.bucket, "bucket", "mirror", "bucket name that clients use")
	flags.StringVar(&f.accessKey, "access-key", "", "access key that clients sign with; overrides the environment")
	flags.BoolVar(&f.anonymous, "anonymous", false, "also serve unsigned requests; only on loopback addresses")
	flags.BoolVar(&f.readOnly, "read-only", false, "refuse every request that would change the bucket")
	flags.StringArrayVar(&f.immutable, "immutable", nil, "keys that match this glob never get other content, and need no confirming; an overwrite is reported; may be repeated")
	flags.StringVar(&f.region, "region", "us-east-1", "region for S3 signatures")
	flags.StringArrayVar(&f.origins, "cors-origin", nil, "let web pages from this origin, such as https://example.com, use the bucket with their keys; may be repeated")
	flags.StringVar(&f.certFile, "tls-cert", "", "TLS certificate chain file")
	flags.StringVar(&f.keyFile, "tls-key", "", "TLS private key file")
	flags.DurationVar(&f.poll, "compactions-poll", 0, "slatedb: how often to look for new manifests and compaction output (0: 5s, negative: only for manifests, every 5s)")
	flags.DurationVar(&f.scan, "scan-interval", 0, "how often to look for objects deleted upstream (0: 10m, negative: never)")
	flags.BoolVar(&f.unchecked, "no-verification", false, "do not verify local copies on read")
	flags.IntVar(&f.requests, "max-requests", 0, "maximum concurrent requests (0: 512)")
	flags.IntVar(&f.calls, "upstream-calls", 0, "maximum concurrent upstream calls, for GETs, HEADs and writes separately (0: no limit)")
	flags.Var(cli.ByteRate{ByteSize: &f.bandwidth}, "upstream-bandwidth", "maximum bytes per second to and from the upstream, such as 50MiB (default: no limit)")
	return cmd
}

func serveMirror(ctx context.Context, e *cli.Env, f *serveFlags) (err error) {
	e.QueueErr()
	credentials, err := f.credentials(e)
	if err != nil {
		return err
	}
	secure, stopRenewing, err := e.TLS(ctx, f.certFile, f.keyFile)
	if err != nil {
		return err
	}
	defer stopRenewing()
	serverOptions := s3.ServerOptions{TLS: secure, Logger: e.Logger()}
	// A port in use must be reported before the mirror begins to download.
	listener, err := (&net.ListenConfig{}).Listen(ctx, "tcp", f.listen)
	if err != nil {
		return err
	}
	defer listener.Close()
	if err := f.checkExposure(listener.Addr()); err != nil {
		return err
	}
	store, end, err := e.StoreWithoutRetries(ctx, f.upstream)
	if err != nil {
		return err
	}
	defer func() { err = cmp.Or(err, open.AboutStore(f.upstream, end())) }()
	options, err := f.options(e, store, credentials)
	if err != nil {
		return err
	}
	s, err := awaitMirrorDir(ctx, f.dir, func() (*sidecar.Sidecar, error) { return sidecar.New(ctx, options) })
	if err != nil {
		return open.AboutStore(f.dir, err)
	}
	defer func() { err = cmp.Or(err, open.AboutStore(f.dir, s.Close(context.WithoutCancel(ctx)))) }()
	defer control.Serve(ctx, s.Mirror(), f.dir, options.Logger)()
	scheme := "http"
	if serverOptions.TLS != nil {
		scheme = "https"
	}
	e.Notice("serving %s at %s://%s/%s; its state is at %s://%s/status", open.Redacted(f.upstream),
		scheme, listener.Addr(), f.bucket, scheme, listener.Addr())
	if f.anonymous && !f.readOnly {
		fmt.Fprintf(e.Err, "with --anonymous, every user of this machine can write and delete the objects of %s; --read-only prevents that\n", open.Redacted(f.upstream))
	}
	e.FlushErr() // the keys and warnings are out before the first answer
	return s3.NewServer(s, serverOptions).Serve(ctx, listener)
}

// checkImmutable refuses malformed patterns.
func (f *serveFlags) checkImmutable() error {
	for i, glob := range f.immutable {
		if glob == "" || strings.Contains(glob, "://") || !doublestar.ValidatePattern(glob) {
			return ui.Usagef("--immutable %q: must be a glob of keys below the upstream URL, such as 'blobs/**'", glob)
		}
		f.immutable[i] = keyPattern(glob)
	}
	return nil
}

// checkExposure refuses an address that other machines reach unless what they send is
// encrypted and signed. It checks the listener's actual address, since a host name can
// resolve to any address.
func (f *serveFlags) checkExposure(addr net.Addr) error {
	tcp, ok := addr.(*net.TCPAddr)
	switch {
	case ok && tcp.IP.IsLoopback():
		return nil
	case f.anonymous:
		return ui.Usagef("--listen %s with --anonymous would let every machine that reaches it read and write the bucket: leave out --anonymous, or listen on 127.0.0.1", f.listen)
	case f.certFile == "":
		return ui.Usagef("--listen %s without TLS would send objects unencrypted: give --tls-cert and --tls-key, or listen on 127.0.0.1 behind a TLS proxy", f.listen)
	}
	return nil
}

func (f *serveFlags) options(e *cli.Env, store objectstore.Store, credentials map[string]string) (sidecar.Options, error) {
	options := sidecar.Options{
		Upstream: store, Dir: f.dir, Bucket: f.bucket,
		Credentials: credentials, Anonymous: f.anonymous, Region: f.region, CORSOrigins: f.origins,
		WithoutVerification: f.unchecked, ReadOnly: f.readOnly,
		Immutable: f.immutable, WriteOnce: f.writeOnce,
		Mirror: mirror.Options{
			Identity: f.identity, DownloadConcurrency: f.downloads, RemoteScanInterval: max(f.scan, 0), WithoutRemoteScan: f.scan < 0,
		},
		UpstreamCalls: f.calls, UpstreamBytesPerSecond: int64(f.bandwidth), UpstreamRetries: open.CommandRetries,
		MaxConcurrentRequests: f.requests, Now: e.Now, Logger: e.ServiceLogger(),
	}
	if f.policy.name == "slatedb" {
		database, err := f.policy.slateOptions()
		if err != nil {
			return options, err
		}
		database.CompactionsPollInterval, database.WithoutCompactionsPoll = f.poll, f.poll < 0
		options.Database, options.Databases = database, f.policy.selectedDatabases()
		return options, nil
	}
	policy, err := f.policy.build()
	if err == nil {
		options.Policy, options.Mirror.Retention = policy, retentionOf(policy)
	}
	return options, err
}

// credentials returns the endpoint's own keys. If none were given, they are
// made up and shown to the person who starts the server.
func (f *serveFlags) credentials(e *cli.Env) (map[string]string, error) {
	access, secret := cmp.Or(f.accessKey, os.Getenv(cli.EnvAccessKey)), os.Getenv(cli.EnvSecretKey)
	switch {
	case f.anonymous && access == "" && secret == "":
		return nil, nil
	case (access == "") != (secret == ""):
		return nil, errors.New("both an access key and a secret key are needed: set " + cli.EnvAccessKey + " and " + cli.EnvSecretKey)
	case secret != "":
		return map[string]string{access: secret}, nil
	}
	access, secret = "stardust", rand.Text()
	fmt.Fprintf(e.Err, "made up for this run: %s=%s %s=%s\n", cli.EnvAccessKey, access, cli.EnvSecretKey, secret)
	return map[string]string{access: secret}, nil
}
