package azuretest

import (
	"bytes"
	"errors"
	"html"
	"io"
	"log"
	"net/http"
	"net/http/httputil"
	"net/url"
	"path"
	"regexp"
	"strconv"
	"strings"
	"sync"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore/streaming"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/bloberror"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"
)

// directories passes requests on to the emulator, and adds the directories of a hierarchical namespace. Each write
// creates its parents as empty blobs. Answers give those blobs the resource type "directory", and a directory that
// is not empty cannot be deleted.
//
// It leaves out that a directory and a blob exclude each other, and that such an account sorts the slash first.
type directories struct {
	emulator *Server
	proxy    *httputil.ReverseProxy

	mu          sync.Mutex
	isDirectory map[string]bool // by "container/name"
}

func newDirectories(emulator *Server, target *url.URL) *directories {
	d := &directories{emulator: emulator, isDirectory: map[string]bool{}}
	d.proxy = &httputil.ReverseProxy{
		Rewrite:        func(r *httputil.ProxyRequest) { r.SetURL(target) },
		ModifyResponse: d.amend,
		Transport:      &http.Transport{DisableCompression: true},
		ErrorLog:       log.New(io.Discard, "", 0), // tests break requests off on purpose
	}
	return d
}

// resourceOf returns the "container/name" or "container" that a request is for.
func resourceOf(r *http.Request) string { return strings.TrimPrefix(r.URL.Path, "/"+Account+"/") }

func (d *directories) has(resource string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.isDirectory[resource]
}

// ServeHTTP implements http.Handler.
func (d *directories) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method == http.MethodDelete && d.has(resourceOf(r)) && d.hasChildren(r) {
		w.Header().Set("X-Ms-Error-Code", "DirectoryIsNotEmpty")
		w.WriteHeader(http.StatusConflict)
		return
	}
	_ = http.NewResponseController(w).EnableFullDuplex() // the emulator may answer before it has read a request
	d.proxy.ServeHTTP(w, r)
}

func (d *directories) hasChildren(r *http.Request) bool {
	containerName, name, _ := strings.Cut(resourceOf(r), "/")
	client, err := d.emulator.client(containerName)
	if err != nil {
		return false
	}
	page, err := client.NewListBlobsFlatPager(&container.ListBlobsFlatOptions{Prefix: new(name + "/")}).NextPage(r.Context())
	return err == nil && len(page.Segment.BlobItems) > 0
}

// amend adds the directories to one of the emulator's answers.
func (d *directories) amend(answer *http.Response) error {
	r := answer.Request
	switch operation := r.URL.Query().Get("comp"); {
	case answer.StatusCode/100 != 2:
	case operation == "list":
		return d.markListing(answer)
	case r.Method == http.MethodPut && (operation == "" || operation == "blocklist"):
		return d.createParents(r)
	case r.Method == http.MethodDelete:
		d.mu.Lock()
		defer d.mu.Unlock()
		delete(d.isDirectory, resourceOf(r))
	case d.has(resourceOf(r)):
		answer.Header.Set("X-Ms-Resource-Type", "directory")
		answer.Header.Set("X-Ms-Meta-Hdi_isfolder", "true")
	default:
		answer.Header.Set("X-Ms-Resource-Type", "file")
	}
	return nil
}

// createParents creates the missing directories above the blob that r has written.
func (d *directories) createParents(r *http.Request) error {
	containerName, name, _ := strings.Cut(resourceOf(r), "/")
	client, err := d.emulator.client(containerName)
	if err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.isDirectory, resourceOf(r))
	for parent := path.Dir(name); parent != "." && parent != "/" && !d.isDirectory[containerName+"/"+parent]; parent = path.Dir(parent) {
		blob := client.NewBlockBlobClient(parent)
		_, err := blob.GetProperties(r.Context(), nil)
		if !bloberror.HasCode(err, bloberror.BlobNotFound) {
			return err
		}
		_, err = blob.Upload(r.Context(), streaming.NopCloser(strings.NewReader("")), nil)
		if err != nil {
			return err
		}
		d.isDirectory[containerName+"/"+parent] = true
	}
	return nil
}

var listedBlob = regexp.MustCompile(`(?s)<Blob><Name>(.*?)</Name>.*?</Blob>`)

// markListing gives each blob of a listing its resource type. A listing with a delimiter has directories only as
// prefixes.
func (d *directories) markListing(answer *http.Response) error {
	text, err := io.ReadAll(answer.Body)
	err = errors.Join(err, answer.Body.Close())
	if err != nil {
		return err
	}
	text = listedBlob.ReplaceAllFunc(text, func(item []byte) []byte {
		name, kind := html.UnescapeString(string(listedBlob.FindSubmatch(item)[1])), "file"
		if d.has(resourceOf(answer.Request) + "/" + name) {
			kind = "directory"
		}
		if kind == "directory" && answer.Request.URL.Query().Has("delimiter") {
			return nil
		}
		return bytes.Replace(item, []byte("<Properties>"), []byte("<Properties><ResourceType>"+kind+"</ResourceType>"), 1)
	})
	answer.Body, answer.ContentLength = io.NopCloser(bytes.NewReader(text)), int64(len(text))
	answer.Header.Set("Content-Length", strconv.Itoa(len(text)))
	return nil
}
