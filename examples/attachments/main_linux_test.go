package main

import (
	"bufio"
	"bytes"
	"cmp"
	"fmt"
	"io"
	"io/fs"
	"mime/multipart"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

func TestAFormIsStoredWholeOrNotAtAll(t *testing.T) {
	db, tree, err := stardust.OpenTree(filepath.Join(t.TempDir(), "db"), nil)
	must(t, err)
	defer db.Close()
	post := func(names ...string) int {
		var body bytes.Buffer
		form := multipart.NewWriter(&body)
		for _, name := range names {
			_, err := form.CreateFormFile("file", name)
			must(t, err)
		}
		must(t, form.Close())
		request, answer := httptest.NewRequest(http.MethodPost, "/", &body), httptest.NewRecorder()
		request.Header.Set("Content-Type", form.FormDataContentType())
		routes(tree).ServeHTTP(answer, request)
		return answer.Code
	}
	first, second := post("a", "b"), post("c", "b")
	names, err := fs.Glob(tree.FS(), "*")
	if first != http.StatusNoContent || second != http.StatusConflict || !slices.Equal(names, []string{"a", "b"}) {
		t.Errorf("statuses %d and %d, files %q: %v", first, second, names, err)
	}
}

// TestService is the process under load.
func TestService(t *testing.T) {
	file := kit.ChildArgs(t)[0]
	must(t, run(file, "0"))
}

// dialSlowly returns a connection with small segments and a small window. The kernel cannot buffer a
// whole download for it.
func dialSlowly(t *testing.T, address string) net.Conn {
	dialer := net.Dialer{Control: func(_, _ string, c syscall.RawConn) error {
		return c.Control(func(fd uintptr) {
			must(t, syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF, 8<<10))
			must(t, syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_MAXSEG, 1400))
		})
	}}
	conn, err := dialer.Dial("tcp", address)
	must(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

func TestAThousandUploadsAndSlowDownloadsFitIn400MB(t *testing.T) {
	need.NoRace(t)
	if need.Short(t) {
		t.Skip("moves 900 MB")
	}
	const clients, size = 1000, 300 << 10
	service, address := startService(t, filepath.Join(t.TempDir(), "db"))
	respond := func(conn net.Conn, want int) io.Reader {
		response, err := http.ReadResponse(bufio.NewReader(conn), nil)
		if err != nil || response.StatusCode != want {
			t.Fatalf("got %v, %v; want %d", response, err, want)
		}
		return response.Body
	}
	upload := func(first uint64) { // all have sent all but one byte before the first ends
		conns := make([]net.Conn, clients)
		for i := range uint64(clients) {
			conns[i] = dialSlowly(t, address)
			_, err := fmt.Fprintf(conns[i], "PUT /%d HTTP/1.1\r\nHost: test\r\nContent-Length: %d\r\n\r\n%s", first+i, size, noise.Bytes(first+i, size-1))
			must(t, err)
		}
		for _, conn := range conns {
			_, err := conn.Write([]byte{0})
			must(t, err)
		}
		for _, conn := range conns {
			respond(conn, http.StatusNoContent)
			must(t, conn.Close())
		}
	}

	upload(0)
	downloads := make([]io.Reader, clients)
	for i := range downloads {
		conn := dialSlowly(t, address)
		_, err := fmt.Fprintf(conn, "GET /%d HTTP/1.1\r\nHost: test\r\n\r\n", i)
		must(t, err)
		downloads[i] = respond(conn, http.StatusOK)
	}
	upload(clients) // while the downloads stand still
	for i, body := range downloads {
		got, err := io.ReadAll(body)
		if err != nil || !bytes.Equal(got, append(noise.Bytes(uint64(i), size-1), 0)) {
			t.Fatalf("download %d has %d bytes, or others: %v", i, len(got), err)
		}
	}

	must(t, cmp.Or(service.Process.Signal(os.Interrupt), service.Wait()))
	peak := service.ProcessState.SysUsage().(*syscall.Rusage).Maxrss * 1024 / 1e6
	t.Logf("the service took %d MB", peak)
	if peak >= 400 {
		t.Error("want less than 400 MB")
	}
}
