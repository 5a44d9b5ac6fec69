package load

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"golang.org/x/sys/unix"

	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/internal/testing/peertest"
)

// The size of an upload, and where it pauses: late enough for its bytes to wait in a file.
const (
	uploadSize = 60_000
	pauseAt    = 40_000
)

func protocols() []string { return []string{"api", "webdav", "s3", "tus"} }

// upload is a request on a connection of its own, whose body is sent in two parts.
type upload struct {
	protocol, name string
	conn           net.Conn
	answers        *bufio.Reader
}

func (s *server) dial() net.Conn {
	s.t.Helper()
	conn, err := (&net.Dialer{}).DialContext(s.t.Context(), "tcp", strings.Trim(strings.TrimPrefix(s.base, "http:"), "/"))
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// begin sends an upload up to its pause, with some more lines in its header. Its file is /bucket/NAME.
func (s *server) begin(conn net.Conn, protocol, name string, content []byte, lines ...string) upload {
	s.t.Helper()
	path := map[string]string{"api": "v1/files/bucket/" + name, "webdav": "dav/bucket/" + name, "s3": "bucket/" + name, "tus": "v1/uploads"}[protocol]
	r, err := http.NewRequestWithContext(s.t.Context(), http.MethodPut, s.base+path, nil)
	if err != nil {
		s.t.Fatal(err)
	}
	switch protocol {
	case "tus":
		r.Method = http.MethodPost
		r.Header.Set("Tus-Resumable", "1.0.0")
		r.Header.Set("Content-Type", "application/offset+octet-stream")
		r.Header.Set("Upload-Length", fmt.Sprint(len(content)))
		r.Header.Set("Upload-Metadata", "path "+base64.StdEncoding.EncodeToString([]byte("bucket/"+name)))
	case "s3":
		r.Header.Set("X-Amz-Content-Sha256", "UNSIGNED-PAYLOAD")
		key := aws.Credentials{AccessKeyID: accessKey, SecretAccessKey: secretKey}
		if err := v4.NewSigner().SignHTTP(s.t.Context(), key, r, "UNSIGNED-PAYLOAD", "s3", "us-east-1", time.Now()); err != nil {
			s.t.Fatal(err)
		}
	}
	var head bytes.Buffer
	fmt.Fprintf(&head, "%s /%s HTTP/1.1\r\nHost: %s\r\nContent-Length: %d\r\n", r.Method, path, r.Host, len(content))
	_ = r.Header.Write(&head)
	head.WriteString(strings.Join(append(lines, "\r\n"), "\r\n"))
	_, _ = conn.Write(append(head.Bytes(), content[:pauseAt]...)) // a refusal may come first
	return upload{protocol, name, conn, bufio.NewReader(conn)}
}

// finish sends the rest of an upload, and reports whether it is stored.
func (u upload) finish(t *testing.T, content []byte) bool {
	t.Helper()
	u.sendRest(content)
	return u.isStored(t)
}

func (u upload) sendRest(content []byte) { _, _ = u.conn.Write(content[pauseAt:]) }

// isAdmittedWithin waits for the "100 Continue" that an upload has asked for. A refusal fails the test.
func (u upload) isAdmittedWithin(t *testing.T, patience time.Duration) bool {
	t.Helper()
	kit.Must(t, u.conn.SetReadDeadline(time.Now().Add(patience)))
	const admission = "HTTP/1.1 100"
	status, err := u.answers.Peek(len(admission))
	kit.Must(t, u.conn.SetReadDeadline(time.Time{}))
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return false
	}
	if string(status) != admission {
		t.Fatalf("upload %s did not wait for its turn: %q, %v", u.name, status, err)
	}
	return true
}

// isStored reads the answer. An upload that is not stored must be told to try again.
func (u upload) isStored(t *testing.T) bool {
	t.Helper()
	defer u.conn.Close()
	answer, err := http.ReadResponse(u.answers, nil)
	if err == nil && answer.StatusCode == http.StatusContinue {
		_ = answer.Body.Close() // it has none
		answer, err = http.ReadResponse(u.answers, nil)
	}
	if err != nil {
		t.Fatalf("%s got no answer: %v", u.name, err)
	}
	defer answer.Body.Close()
	if answer.StatusCode < http.StatusMultipleChoices {
		return true
	}
	text, _ := io.ReadAll(answer.Body)
	slowDown := strings.Contains(string(text), "<Code>SlowDown</Code>")
	if answer.StatusCode != http.StatusServiceUnavailable || answer.Header.Get("Retry-After") == "" || slowDown != (u.protocol == "s3") {
		t.Errorf("%s: %s, Retry-After %q: %s", u.name, answer.Status, answer.Header.Get("Retry-After"), text)
	}
	return false
}

// ask makes a request without a body on a connection.
func ask(t *testing.T, conn net.Conn, method, path string) (status int, body []byte) {
	t.Helper()
	fmt.Fprintf(conn, "%s %s HTTP/1.1\r\nHost: localhost\r\n\r\n", method, path)
	answer, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		t.Fatalf("%s %s: %v", method, path, err)
	}
	defer answer.Body.Close()
	body, _ = io.ReadAll(answer.Body)
	return answer.StatusCode, body
}

func serveWithFewFiles(t *testing.T, program string) *server {
	t.Helper()
	s := serveBy(t, exec.Command("sh", "-c", `ulimit -n 200 && exec "$@"`, "sh",
		program, "serve", filepath.Join(t.TempDir(), "db"), "--listen", "127.0.0.1:0", "--anonymous", "--max-connections", "1000"))
	status, body := ask(t, s.dial(), http.MethodPut, "/v1/directories/bucket")
	if status >= http.StatusMultipleChoices {
		t.Fatalf("%d: %s", status, body)
	}
	return s
}

// occupyMemory leaves uploads paused until the test ends, so that each later one needs a file.
func (s *server) occupyMemory(content []byte) {
	s.t.Helper()
	others := s.namelessFiles()
	for i := range 20 {
		s.begin(s.dial(), "api", fmt.Sprint("paused", i), content)
	}
	kit.Eventually(s.t, "an upload waits in a file", func() bool { return s.namelessFiles() > others })
}

// namelessFiles counts the server's open files that no directory lists.
func (s *server) namelessFiles() (count int) {
	links, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", s.cmd.Process.Pid))
	for _, link := range links {
		target, _ := os.Readlink(link) // it may be closed by now
		if strings.HasSuffix(target, " (deleted)") {
			count++
		}
	}
	return count
}

func TestAServerShortOfDescriptorsSaysSo(t *testing.T) {
	program := peertest.Program(t)
	content := noise.Bytes(1, uploadSize)

	t.Run("a few uploads too many wait for their turn", func(t *testing.T) {
		s := serveWithFewFiles(t, program)
		// No upload ends before three are seen to wait, so only a queue can save those.
		var admitted, waiting []upload
		for i := 0; len(waiting) < 3; i++ {
			u := s.begin(s.dial(), protocols()[i%3], fmt.Sprint(i), content, "Expect: 100-continue")
			if u.isAdmittedWithin(t, time.Second) {
				admitted, waiting = append(slices.Concat(admitted, waiting), u), nil // those were only slow
			} else {
				waiting = append(waiting, u)
			}
		}
		for _, u := range slices.Concat(admitted, waiting) {
			u.sendRest(content)
		}
		for _, u := range slices.Concat(admitted, waiting) {
			if !u.isStored(t) {
				t.Errorf("upload %s was refused", u.name)
			}
		}
	})

	t.Run("more uploads than it has descriptors for", func(t *testing.T) {
		s := serveWithFewFiles(t, program)
		var uploads []upload
		for i := range 400 {
			protocol := protocols()[i%4]
			uploads = append(uploads, s.begin(s.dial(), protocol, fmt.Sprint(protocol, i), content))
		}
		status, _ := ask(t, s.dial(), http.MethodGet, "/healthz")
		if status != http.StatusOK {
			t.Errorf("/healthz answers %d", status)
		}
		stored := map[string]bool{}
		outcomes := map[string]int{}
		for _, u := range uploads {
			stored[u.name] = u.finish(t, content)
			outcomes[fmt.Sprint(u.protocol, " ", stored[u.name])]++
		}
		if len(outcomes) != 2*len(protocols()) {
			t.Errorf("not every protocol had uploads stored and refused: %v", outcomes)
		}
		conn := s.dial()
		for name, acknowledged := range stored {
			_, body := ask(t, conn, http.MethodGet, "/v1/files/bucket/"+name)
			if bytes.Equal(body, content) != acknowledged {
				t.Errorf("%s was acknowledged: %v; it reads as %.100q", name, acknowledged, body)
			}
		}
		log := s.log.String()
		if !strings.Contains(log, "ulimit -n") || strings.Contains(log, "too many open files") {
			t.Errorf("the log does not name the limit, or the reserve was used up:\n%s", log)
		}
	})

	t.Run("something else has taken them", func(t *testing.T) {
		s := serveWithFewFiles(t, program)
		s.occupyMemory(content)
		var conns []net.Conn
		for range 40 {
			conn := s.dial()
			ask(t, conn, http.MethodGet, "/healthz")
			conns = append(conns, conn)
		}
		if err := unix.Prlimit(s.cmd.Process.Pid, unix.RLIMIT_NOFILE, &unix.Rlimit{Cur: 3, Max: 200}, nil); err != nil {
			t.Fatal(err)
		}
		var uploads []upload
		for i, conn := range conns {
			protocol := protocols()[i%4]
			uploads = append(uploads, s.begin(conn, protocol, fmt.Sprint(protocol, i), content))
		}
		for _, u := range uploads {
			if u.finish(t, content) {
				t.Errorf("upload %s was not refused", u.name)
			}
		}
		if err := unix.Prlimit(s.cmd.Process.Pid, unix.RLIMIT_NOFILE, &unix.Rlimit{Cur: 200, Max: 200}, nil); err != nil {
			t.Fatal(err)
		}
		if !s.begin(s.dial(), "api", "later", content).finish(t, content) {
			t.Error("the server does not recover")
		}
	})
}
