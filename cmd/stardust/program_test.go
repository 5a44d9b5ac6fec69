package main

import (
	"bytes"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/logtest"
)

// The tests in program_*_test.go try what the manual promises of serve and of the sidecar. They build no handler of
// their own, since that would leave the flags, the accounts and their wiring untested. The gateways' tests have the details.

// program is a directory in which a test runs commands, and at most one server at a time. Each is a process.
type program struct {
	t   *testing.T
	dir string
	// url is that of the server, and stop kills the server.
	url  string
	stop func()
	// log has the server's standard error.
	log *logtest.Log
}

func newProgram(t *testing.T) *program {
	return &program{t: t, dir: t.TempDir()}
}

// run runs a command that must succeed, and returns what it prints. Spaces separate its arguments.
func (p *program) run(command string) string {
	p.t.Helper()
	return p.feed("", command)
}

// feed is run with a standard input.
func (p *program) feed(input, command string) string {
	p.t.Helper()
	started := start(p.t, p.dir, strings.Fields(command)...)
	_, err := io.WriteString(started.stdin, input)
	kit.Must(p.t, err, started.stdin.Close())
	said, _ := io.ReadAll(started.stderr) // Wait reports what matters
	err = started.Wait()
	if err != nil {
		p.t.Fatalf("stardust %s: %v\n%s", command, err, said)
	}
	return strings.TrimSpace(started.stdout.String())
}

// serve starts stardust serve on a free port, with the accounts file "accounts".
func (p *program) serve(args string) {
	p.t.Helper()
	p.serveWithoutAccounts("--users accounts " + args)
}

// serveWithoutAccounts starts stardust serve on a free port.
func (p *program) serveWithoutAccounts(args string) {
	p.t.Helper()
	server := start(p.t, p.dir, strings.Fields("serve --listen 127.0.0.1:0 "+args)...)
	p.log = new(logtest.Log)
	var draining sync.WaitGroup
	p.stop = sync.OnceFunc(func() {
		_ = server.Process.Kill() // it may have ended
		draining.Wait()
		_ = server.Wait() // it was killed
	})
	p.t.Cleanup(p.stop)
	serving := regexp.MustCompile(`^serving .* at (http://127\.0\.0\.1:\d+)/`)
	for said := ""; ; {
		line, err := server.stderr.ReadString('\n')
		said += line
		_, _ = io.WriteString(p.log, line)
		if err != nil {
			p.t.Fatalf("serve ended: %s", said)
		}
		found := serving.FindStringSubmatch(line)
		if found != nil {
			p.url = found[1]
			break
		}
	}
	draining.Go(func() { _, _ = io.Copy(p.log, server.stderr) }) // a full pipe would stop the server
}

// caller sends requests to a program's server, as one account or as nobody.
type caller struct {
	*program
	authorize func(*http.Request)
	// key and region are set for a caller that speaks S3.
	key    aws.Credentials
	region string
}

func (p *program) nobody() *caller { return &caller{program: p, authorize: func(*http.Request) {}} }

// token adds a token. args are its name and flags.
func (p *program) token(args string) *caller {
	return p.bearing(p.run("token add accounts " + args))
}

func (p *program) bearing(token string) *caller {
	return &caller{program: p, authorize: func(r *http.Request) { r.Header.Set("Authorization", "Bearer "+token) }}
}

func (p *program) loggedInAs(name, password string) *caller {
	return &caller{program: p, authorize: func(r *http.Request) { r.SetBasicAuth(name, password) }}
}

// s3Key adds a key for S3. args are its name and flags.
func (p *program) s3Key(args string) *caller {
	return p.signingAs(strings.Fields(args)[0], p.run("token add accounts --s3 "+args))
}

func (p *program) signingAs(access, secret string) *caller {
	c := &caller{program: p, key: aws.Credentials{AccessKeyID: access, SecretAccessKey: secret}, region: "us-east-1"}
	c.authorize = func(r *http.Request) {
		const unsigned = "UNSIGNED-PAYLOAD"
		r.Header.Set("X-Amz-Content-Sha256", unsigned)
		signer := v4.NewSigner(func(o *v4.SignerOptions) { o.DisableURIPathEscaping = true })
		kit.Must(p.t, signer.SignHTTP(r.Context(), c.key, r, unsigned, "s3", c.region, time.Now()))
	}
	return c
}

// reply is the answer to a request.
type reply struct {
	t       *testing.T
	request string
	status  int
	header  http.Header
	body    string
}

// newRequest makes a request from a line such as "GET /path", and from headers as pairs of a name and a value.
func (c *caller) newRequest(line string, body io.Reader, header ...string) *http.Request {
	c.t.Helper()
	method, target, _ := strings.Cut(line, " ")
	if strings.HasPrefix(target, "/") {
		target = c.url + target
	}
	r, err := http.NewRequestWithContext(c.t.Context(), method, target, body)
	kit.Must(c.t, err)
	for pair := range slices.Chunk(header, 2) {
		r.Header.Set(pair[0], pair[1])
	}
	c.authorize(r)
	return r
}

// send sends a request. The server gets no length if the body is not a *strings.Reader.
func (c *caller) send(line string, body io.Reader, header ...string) *reply {
	c.t.Helper()
	r := c.newRequest(line, body, header...)
	r.Close = true // the server may be restarted
	response, err := http.DefaultTransport.RoundTrip(r)
	kit.Must(c.t, err)
	var text bytes.Buffer
	_, err = text.ReadFrom(response.Body)
	kit.Must(c.t, err, response.Body.Close())
	return &reply{c.t, line, response.StatusCode, response.Header, text.String()}
}

// want sends a request that must get a status.
func (c *caller) want(status int, line, body string, header ...string) *reply {
	c.t.Helper()
	return c.send(line, strings.NewReader(body), header...).hasStatus(status)
}

func (r *reply) hasStatus(status int) *reply {
	r.t.Helper()
	if r.status != status {
		r.t.Errorf("%s: status %d, want %d: %.500s", r.request, r.status, status, r.body)
	}
	return r
}

func (r *reply) is(body string) *reply {
	r.t.Helper()
	if r.body != body {
		r.t.Errorf("%s: %d bytes %.200q, want %d bytes %.200q", r.request, len(r.body), r.body, len(body), body)
	}
	return r
}

func (r *reply) has(texts ...string) *reply {
	r.t.Helper()
	for _, text := range texts {
		if !strings.Contains(r.body, text) {
			r.t.Errorf("%s: no %q in %.2000s", r.request, text, r.body)
		}
	}
	return r
}

func (r *reply) lacks(text string) *reply {
	r.t.Helper()
	if strings.Contains(r.body, text) {
		r.t.Errorf("%s: %q in %.2000s", r.request, text, r.body)
	}
	return r
}

// hasHeader checks the value of a header. An empty value means that the header is absent.
func (r *reply) hasHeader(name, value string) *reply {
	r.t.Helper()
	if r.header.Get(name) != value {
		r.t.Errorf("%s: %s is %q, want %q", r.request, name, r.header.Get(name), value)
	}
	return r
}

// find returns what the first group of a pattern matches in the body.
func (r *reply) find(pattern string) string {
	r.t.Helper()
	found := regexp.MustCompile(pattern).FindStringSubmatch(r.body)
	if found == nil {
		r.t.Fatalf("%s: no %s in %.2000s", r.request, pattern, r.body)
	}
	return found[1]
}
