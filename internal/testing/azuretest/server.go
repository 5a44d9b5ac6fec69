package azuretest

import (
	"net/http/httptest"
	"net/url"
	"path/filepath"
	"strings"
	"testing"

	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"

	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/peertest"
)

// The account that every emulator has, whose key is public.
const (
	Account = "devstoreaccount1"
	Key     = "Eby8vdM02xNOcqFlqUwJPLlmEtlCDXJ1OUzFT50uSRZ6IFsuFq2UVErCz4I6tq/K1SZFPTOtr/KBHBeksoGMGw=="
)

// Server is a running emulator. Its methods may be called concurrently.
type Server struct {
	// Endpoint is the URL of the account's blobs.
	Endpoint string
}

// Start starts an emulator, which stops when the test ends. It skips the test
// when Node.js or the emulator is not there.
func Start(t testing.TB) *Server {
	t.Helper()
	node, program := need.Program(t, need.Node), filepath.Join(need.Program(t, need.Azurite), "dist/src/blob/main.js")
	address := peertest.Start(t, func(host, port string) []string {
		return []string{
			node, program, "--blobHost", host, "--blobPort", port, "--inMemoryPersistence", "--silent",
			"--skipApiVersionCheck", "--disableTelemetry",
		}
	})
	return &Server{Endpoint: "http://" + address + "/" + Account}
}

// WithDirectories returns the emulator as an account with a hierarchical namespace (Data Lake), until the test ends.
func (s *Server) WithDirectories(t testing.TB) *Server {
	t.Helper()
	target, err := url.Parse(strings.TrimSuffix(s.Endpoint, "/"+Account))
	if err != nil {
		t.Fatal(err)
	}
	front := httptest.NewServer(newDirectories(s, target))
	t.Cleanup(front.Close)
	return &Server{Endpoint: front.URL + "/" + Account}
}

// Container makes a container and returns its name.
func (s *Server) Container(t testing.TB, name string) string {
	t.Helper()
	client, err := s.client(name)
	if err == nil {
		_, err = client.Create(t.Context(), nil)
	}
	if err != nil {
		t.Fatalf("create container %q: %v", name, err)
	}
	return name
}

func (s *Server) client(containerName string) (*container.Client, error) {
	key, err := container.NewSharedKeyCredential(Account, Key)
	if err != nil {
		return nil, err
	}
	return container.NewClientWithSharedKeyCredential(s.Endpoint+"/"+containerName, key, nil)
}
