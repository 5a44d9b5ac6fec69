package serve

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/gateway/dbstore"
	"github.com/stardustdb/stardust/gateway/s3"
	"github.com/stardustdb/stardust/internal/base/silence"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/gateway/accounts"
	"github.com/stardustdb/stardust/internal/gateway/grant"
	"github.com/stardustdb/stardust/internal/gateway/server"
	"github.com/stardustdb/stardust/objectstore"
)

// uploadsSuffix ends the name of the directory beside a database where uploads that
// take several requests wait for their last byte.
const uploadsSuffix = ".uploads"

// locksSuffix ends the name of the file beside a database that keeps the locks of
// WebDAV clients.
const locksSuffix = ".locks"

// defaultServeMemory is a server's default memory limit, and leastServeMemory the
// minimum it needs.
const (
	defaultServeMemory cli.ByteSize = 256 << 20
	leastServeMemory   cli.ByteSize = 128 << 20
)

// Flags are the flags of serve.
type Flags struct {
	listen      []string
	socket      string
	accounts    string
	anonymous   bool
	token       string // from the environment
	certFile    string
	keyFile     string
	hosts       []string
	proxies     []string
	basePath    string
	readOnly    bool
	api         bool
	page        bool
	webdav      bool
	S3          bool
	region      string
	origins     []string
	maxUpload   cli.ByteSize
	memory      cli.ByteSize
	perClient   int
	requests    int
	stall       time.Duration
	keepUploads time.Duration
	// announce is given the address that logs a browser in; nil means notices.
	announce func(address string)
}

func newServeCommand(e *cli.Env) *cobra.Command {
	var f Flags
	cmd := &cobra.Command{
		Use:     "serve FILE...",
		Short:   "Serve databases to browsers, WebDAV clients and programs",
		GroupID: cli.GroupTransfer,
		Long: `Serve databases: a web page, an API under /v1/, WebDAV under /dav/ and S3, all on
the same address. With several databases, each is served under its file name, which
is also its S3 bucket. A missing database is created.

Without --users, one token gives full access. It is made up at the first start and
kept in FILE.token, unless $` + EnvToken + ` sets it. Send it as Authorization: Bearer
TOKEN, or as the password of any name. On a terminal, the server prints an address
that logs a browser in. --socket needs no token, unless --trusted-proxy is given.

With --users FILE, created by stardust user add, people log in with passwords and
programs send tokens. A non-loopback address needs both --users and TLS.

S3 clients sign with tokens from stardust token add --s3, or without --users with
the keys in $` + cli.EnvAccessKey + ` and $` + cli.EnvSecretKey + `.

The server also provides /healthz, /readyz and /metrics (Prometheus). On SIGINT or
SIGTERM, it finishes active requests and exits. See docs/serve.md.`,
		Example: `  stardust serve files.db
  stardust serve files.db --listen 0.0.0.0:8443 --users accounts --tls-cert cert.pem --tls-key key.pem
  stardust serve files.db --read-only --socket /run/stardust.sock`,
		Args:              cli.RequireArguments(1, -1),
		ValidArgsFunction: cli.Complete(e, cli.CompleteFile),
		RunE: func(cmd *cobra.Command, args []string) error {
			if (f.certFile == "") != (f.keyFile == "") {
				return ui.Usagef("--tls-cert and --tls-key go together")
			}
			if f.anonymous && f.accounts != "" {
				return ui.Usagef("--anonymous lets everybody in, so it does not go with --users")
			}
			if !f.api && !f.webdav && !f.S3 {
				return ui.Usagef("there is nothing to serve: turn on --api, --webdav or --s3")
			}
			if f.memory < leastServeMemory {
				return ui.Usagef("--memory: a server needs at least %s", ui.Size(int64(leastServeMemory)))
			}
			var err error
			if f.basePath, err = parseBasePath(f.basePath); err != nil {
				return err
			}
			f.token = os.Getenv(EnvToken)
			return serveDatabases(cmd.Context(), e, args, &f)
		},
	}
	flags := cmd.Flags()
	flags.StringArrayVar(&f.listen, "listen", []string{"127.0.0.1:8080"}, "address to listen on; may be repeated, or empty for none")
	flags.StringVar(&f.socket, "socket", "", "Unix socket to listen on, accessible only to the current user")
	flags.StringVar(&f.accounts, "users", "", "accounts file with users, tokens and share links")
	flags.BoolVar(&f.anonymous, "anonymous", false, "ask for no token, so every user of this machine has full access")
	flags.StringVar(&f.certFile, "tls-cert", "", "TLS certificate chain file")
	flags.StringVar(&f.keyFile, "tls-key", "", "TLS private key file")
	flags.StringArrayVar(&f.hosts, "host", nil, "host name to accept with --anonymous, besides localhost and IP addresses")
	flags.StringArrayVar(&f.proxies, "trusted-proxy", nil, "IP address or network of a reverse proxy whose X-Forwarded-For names the client; may be repeated")
	flags.StringVar(&f.basePath, "base-path", "", "path under which a reverse proxy passes requests on, such as /files")
	flags.BoolVar(&f.readOnly, "read-only", false, "refuse every change; works while another process writes to the database")
	flags.BoolVar(&f.api, "api", true, "serve the API")
	flags.BoolVar(&f.page, "page", true, "serve the web page, which needs the API")
	flags.BoolVar(&f.webdav, "webdav", true, "serve WebDAV")
	flags.BoolVar(&f.S3, "s3", true, "serve S3 to clients that have keys")
	flags.StringVar(&f.region, "region", "us-east-1", "region for S3 signatures")
	flags.StringArrayVar(&f.origins, "cors-origin", nil, "let web pages from this origin, such as https://example.com, use S3 with their keys; may be repeated")
	flags.Var(&f.maxUpload, "max-upload", "largest file to accept, such as 10GiB (0: any)")
	f.memory = defaultServeMemory
	flags.Var(&f.memory, "memory", "memory target for the process; more than a third is for uploads and chunks")
	cli.AgeVar(flags, &f.keepUploads, "keep-uploads", 24*time.Hour, "how long to keep unfinished uploads in FILE"+uploadsSuffix+" so they can be resumed")
	flags.IntVar(&f.perClient, "max-connections", 0, "maximum connections per client address (0: 256)")
	flags.IntVar(&f.requests, "max-requests", 0, "maximum concurrent requests (0: 1024)")
	flags.DurationVar(&f.stall, "stall", 0, "abort a request whose client sends or reads nothing for this long (0: 1m)")
	return cmd
}

func serveDatabases(ctx context.Context, e *cli.Env, files []string, f *Flags) (err error) {
	options := &server.ServerOptions{
		Hosts: f.hosts, MaxConnections: f.perClient, MaxRequests: f.requests, Stall: f.stall, Logger: e.ServiceLogger(),
	}
	if options.TrustedProxies, err = parseTrustedProxies(f.proxies); err != nil {
		return err
	}
	if err := f.checkTokenVariable(); err != nil {
		return err
	}
	secure, stopRenewing, err := e.TLS(ctx, f.certFile, f.keyFile)
	if err != nil {
		return err
	}
	defer stopRenewing()
	options.TLS = secure
	var people *accounts.File
	if f.accounts != "" {
		if people, err = accounts.Open(f.accounts, false); err != nil {
			return ui.About("--users", err)
		}
	}
	listeners, err := f.listeners(ctx)
	if err != nil {
		return err
	}
	defer func() {
		for _, listener := range listeners {
			_ = listener.Close() // the server may have closed it already
		}
	}()
	defer f.limitMemory()()
	closing, stop := context.WithCancel(ctx)
	defer stop()
	sites, token, end, err := newSites(ctx, e, files, f, people, closing.Done())
	defer func() {
		if closed := end(); err == nil {
			err = closed
		}
	}()
	if err != nil {
		return err
	}
	f.announceListeners(e, files, listeners, token)
	return server.NewServer(sites, options).Serve(ctx, listeners...)
}

// announceListeners says where the server is reached. It shows the token only on a terminal, since anything
// else may be a log.
func (f *Flags) announceListeners(e *cli.Env, files []string, listeners []net.Listener, token serverToken) {
	for _, listener := range listeners {
		address := listenerURL(listener, f.certFile != "", f.basePath)
		if f.announce != nil {
			f.announce(token.loginAddress(address))
			continue
		}
		e.Notice("serving %s at %s", strings.Join(files, ", "), address)
		if token.secret != "" && e.ErrTerminal && !e.Quiet && f.page && f.api && listener.Addr().Network() == "tcp" {
			fmt.Fprintln(e.Err, "to log in, open", token.loginAddress(address)) // a notice would hide the token
		}
	}
	if token.secret != "" {
		e.Notice("programs need the token in %s", token.source)
	}
}

// limitMemory keeps the process within the memory that it was given, and returns a function that undoes that.
func (f *Flags) limitMemory() (undo func()) {
	if f.memory == 0 {
		return func() {}
	}
	return cli.LowerMemoryLimit(int64(f.memory) * 3 / 4)
}

// newSites opens the databases. The caller calls end, also after an error.
func newSites(ctx context.Context, e *cli.Env, files []string, f *Flags, people *accounts.File, closing <-chan struct{}) (sites []*server.Site, token serverToken, end func() error, err error) {
	var open []*open.Database
	var endpoint *s3.Handler
	var stops []func()
	end = func() error {
		var all error
		for _, stop := range slices.Backward(stops) {
			stop()
		}
		if endpoint != nil {
			all = endpoint.Close(context.Background())
		}
		for _, db := range open {
			all = errors.Join(all, db.Close())
		}
		return all
	}
	if e.Upstream != "" && len(files) > 1 {
		return nil, token, end, ui.Usagef("--upstream is for one database")
	}
	e.Stall = silence.RequestLimit
	var names []string
	named := make(map[string]*stardust.DB)
	for _, file := range files {
		options := e.Options(f.readOnly)
		options.Logger = e.ServiceLogger()
		options.MemoryBudget = int64(f.memory) * 3 / 8 / int64(len(files))
		_, missing := os.Stat(file)
		db, err := e.OpenToServe(ctx, file, options)
		if err != nil {
			return nil, token, end, err
		}
		open = append(open, db)
		if cli.IsMissing(missing) && e.Upstream == "" && db.File == file {
			e.Notice("created the database %s", file)
		}
		name := ""
		if len(files) > 1 {
			name = strings.TrimSuffix(filepath.Base(file), filepath.Ext(file))
			if name == "" || named[name] != nil || strings.ContainsAny(name, "/%?# ") {
				return nil, token, end, ui.Usagef("%s: its name cannot be part of an address: give each database a plain name of its own", ui.Quote(file))
			}
		}
		names, named[name] = append(names, name), db.DB
	}
	if endpoint, err = S3Handler(e, named, f, people); err != nil {
		return nil, token, end, err
	}
	if token, err = f.loadToken(e, files[0]); err != nil {
		return nil, token, end, err
	}
	for i, name := range names {
		db := open[i]
		site := &server.Options{
			Name: name, File: databasePlace(files[i]), BasePath: f.basePath, Accounts: people, Token: token.secret, ReadOnly: f.readOnly, MaxUpload: int64(f.maxUpload), Secure: f.certFile != "",
			WithoutAPI: !f.api, WithoutPage: !f.page, WithoutWebDAV: !f.webdav,
			KeepUploads: f.keepUploads, Behind: db.WatchBucket(ctx), Closing: closing, Logger: e.ServiceLogger(), Now: e.Now,
		}
		if !f.readOnly {
			site.Uploads, site.Locks = db.File+uploadsSuffix, db.File+locksSuffix
			if (*core.DB)(db.DB).Encrypted() {
				site.Locks = "" // the file of locks would reveal names
			}
		}
		if endpoint != nil {
			site.S3 = endpoint
		}
		sites = append(sites, server.NewSite(db.DB, site))
		stops = append(stops, sites[i].KeepLinked()) // pin the linked revisions before the retention policy is applied
		if !f.readOnly {
			stops = append(stops, e.Hold(ctx, db.DB))
		}
	}
	return sites, token, end, nil
}

// listeners opens a listener for each address. If one fails, it closes the others.
func (f *Flags) listeners(ctx context.Context) (listeners []net.Listener, err error) {
	defer func() {
		if err != nil {
			for _, listener := range listeners {
				_ = listener.Close()
			}
			listeners = nil
		}
	}()
	for _, at := range f.listen {
		if at == "" {
			continue
		}
		listener, err := (&net.ListenConfig{}).Listen(ctx, "tcp", at)
		if err != nil {
			return listeners, err
		}
		listeners = append(listeners, listener)
		if err := f.checkExposure(at, listener.Addr()); err != nil {
			return listeners, err
		}
	}
	if f.socket != "" {
		listener, err := listenUnix(ctx, f.socket)
		if err != nil {
			return listeners, err
		}
		listeners = append(listeners, listener)
	}
	if len(listeners) == 0 {
		return nil, ui.Usagef("there is nothing to listen on: give --listen or --socket")
	}
	return listeners, nil
}

// checkExposure refuses an address that other machines reach unless what they send is
// encrypted, and they have to log in. It checks the listener's actual address, since a
// host name can resolve to any address.
func (f *Flags) checkExposure(at string, addr net.Addr) error {
	tcp, ok := addr.(*net.TCPAddr)
	switch {
	case ok && tcp.IP.IsLoopback():
		return nil
	case f.accounts == "":
		return ui.Usagef("--listen %s lets other machines in, which needs accounts: give --users FILE, which stardust user add makes, or listen on 127.0.0.1", at)
	case f.certFile == "":
		return ui.Usagef("--listen %s without TLS would send passwords unencrypted: give --tls-cert and --tls-key, or listen on 127.0.0.1 behind a TLS proxy", at)
	}
	return nil
}

// listenUnix listens on a socket for this user alone, replacing one that a
// process left behind.
func listenUnix(ctx context.Context, path string) (net.Listener, error) {
	if info, err := os.Lstat(path); err == nil && info.Mode()&fs.ModeSocket != 0 {
		conn, err := (&net.Dialer{}).DialContext(ctx, "unix", path)
		if err == nil {
			_ = conn.Close()
			return nil, ui.Usagef("--socket %s: another process is listening on it", path)
		}
		if err := os.Remove(path); err != nil {
			return nil, err
		}
	}
	return bindPrivately(ctx, path)
}

func listenerURL(listener net.Listener, secure bool, base string) string {
	scheme := "http"
	switch {
	case listener.Addr().Network() == "unix":
		return "unix:" + listener.Addr().String()
	case secure:
		scheme = "https"
	}
	return scheme + "://" + listener.Addr().String() + base + "/"
}

// parseTrustedProxies reads the addresses and networks of --trusted-proxy.
func parseTrustedProxies(texts []string) ([]netip.Prefix, error) {
	var networks []netip.Prefix
	for _, text := range texts {
		network, err := netip.ParsePrefix(text)
		if address, notOne := netip.ParseAddr(text); notOne == nil {
			network, err = address.Unmap().Prefix(address.Unmap().BitLen())
		}
		if err != nil {
			return nil, ui.Usagef("--trusted-proxy: %s is neither an IP address nor a network such as 10.0.0.0/8", ui.Quote(text))
		}
		networks = append(networks, network)
	}
	return networks, nil
}

// parseBasePath reads --base-path. The result is empty, or begins with a slash and ends in none.
func parseBasePath(text string) (string, error) {
	base := "/" + strings.Trim(text, "/")
	needsEscape := func(c rune) bool {
		return (c < 'a' || c > 'z') && (c < 'A' || c > 'Z') && (c < '0' || c > '9') && !strings.ContainsRune("/-._~", c)
	}
	if path.Clean(base) != base || strings.ContainsFunc(base, needsEscape) {
		return "", ui.Usagef("--base-path: %s is not a path such as /files, of letters, digits and -._~", ui.Quote(text))
	}
	return strings.TrimSuffix(base, "/"), nil
}

// S3Handler returns the S3 endpoint of databases by their names, or nil if there can be no
// keys to sign with or no buckets to serve. A single database has no name, and its
// top-level directories are the buckets. Otherwise each database is a bucket.
func S3Handler(e *cli.Env, databases map[string]*stardust.DB, f *Flags, people *accounts.File) (*s3.Handler, error) {
	keys, single := s3Keys(e, people), databases[""]
	if !f.S3 || keys == nil {
		return nil, nil
	}
	options := s3.Options{
		Keys: keys, Region: f.region, BasePath: f.basePath, CORSOrigins: f.origins, Now: e.Now, Logger: e.ServiceLogger(),
		MaxPutSize: int64(f.maxUpload), MaxObjectSize: int64(f.maxUpload),
	}
	options.Authorize = func(_ context.Context, a s3.Access) bool {
		// A read-only server may have its file open for writing, for what comes from a bucket.
		if a.Write && f.readOnly {
			return false
		}
		return people == nil || people.Allows(a.AccessKey, keys()[a.AccessKey], accessedPath(a, single != nil), a.Write, e.Now())
	}
	options.Context = func(ctx context.Context, access string) context.Context {
		server.LogAs(ctx, access)
		if people == nil {
			return ctx
		}
		if _, g, ok := people.Key(access, e.Now()); ok {
			return grant.With(ctx, g)
		}
		return ctx // Authorize refuses an unknown key
	}
	if single != nil {
		return dbstore.NewHandler(single, options)
	}
	options.Buckets, options.Versioned = make(map[string]objectstore.Store), true
	beforeRequest := func(mayWrite bool) func(context.Context, string) error {
		return func(ctx context.Context, bucket string) error {
			if databases[bucket] == nil {
				return nil
			}
			return (*core.DB)(databases[bucket]).BeforeRequest(ctx, mayWrite)
		}
	}
	options.CatchUp, options.BeforeRead = beforeRequest(true), beforeRequest(false)
	for name, db := range databases {
		if !s3.ValidBucketName(name) {
			e.Notice("%s is not served over S3: a bucket's name has 3 to 63 lower-case letters, digits, dots and hyphens", ui.Quote(name))
			continue
		}
		options.Buckets[name] = dbstore.New(db, "", &dbstore.Options{Now: e.Now})
	}
	if len(options.Buckets) == 0 {
		return nil, nil
	}
	return s3.NewHandler(nil, options)
}

// s3Keys returns the source of secret keys by access key, which is the environment if there are no accounts.
func s3Keys(e *cli.Env, people *accounts.File) func() map[string]string {
	if people != nil {
		return func() map[string]string { return people.KeysAt(e.Now()) }
	}
	access, secret := os.Getenv(cli.EnvAccessKey), os.Getenv(cli.EnvSecretKey)
	if access == "" || secret == "" {
		return nil
	}
	keys := map[string]string{access: secret}
	return func() map[string]string { return keys }
}

// accessedPath returns the path in a database that a request is about, in the form that
// [accounts.File.Allows] takes.
func accessedPath(a s3.Access, bucketIsDirectory bool) string {
	switch {
	case a.Bucket == "":
		return ""
	case bucketIsDirectory:
		return a.Bucket + "/" + a.Key
	}
	return "/" + a.Key
}

// Demo serves a database with the default settings until ctx ends. It calls ready with the address of the page.
func Demo(ctx context.Context, e *cli.Env, file, listen string, ready func(address string)) error {
	flags := Flags{listen: []string{listen}, memory: defaultServeMemory, api: true, page: true, webdav: true, announce: ready}
	return serveDatabases(ctx, e, []string{file}, &flags)
}
