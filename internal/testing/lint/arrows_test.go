package lint

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/need"
)

const module = "github.com/stardustdb/stardust"

// rule lists what the packages under a folder may not import, directly or indirectly.
type rule struct {
	folder string // relative to the module; "" is the root package alone
	banned []string
	why    string
}

// clouds are the SDKs of clouds, and what only they need.
var clouds = []string{"github.com/aws/", "github.com/Azure/", "golang.org/x/oauth2", "cloud.google.com/"}

var rules = []rule{
	{"", []string{module + "/objectstore", module + "/mirror", module + "/slatedb", module + "/gateway", "net/http", "github.com/aws/"}, "the database knows no store, no SDK and no HTTP"},
	{"internal/base", []string{module + "/internal/storage", module + "/internal/transfer", module + "/internal/db"}, "base is the lowest layer"},
	{"internal/storage", []string{module + "/internal/transfer", module + "/internal/db"}, "storage lies on base alone"},
	{"internal/transfer", []string{module + "/internal/db"}, "transfers lie beneath the engine"},
	{"internal/storage/catalog", []string{module + "/internal/storage/heap", module + "/internal/storage/container", "net/http"}, "the catalog knows SQLite only"},
	{"internal/db/tree", []string{module + "/internal/db/commit", module + "/internal/db/payload", module + "/internal/storage/heap", module + "/internal/storage/container", "net/http"}, "the tree's rules read the catalog alone"},
	{"internal/db/commit", []string{module + "/internal/db/payload", module + "/internal/transfer", module + "/internal/storage/heap", module + "/internal/storage/container", "net/http"}, "commits write the catalog and know no bytes of payloads"},
	{"internal/storage/heap", []string{module + "/internal/storage/catalog", "net/http"}, "the heap lies beneath the catalog"},
	{"internal/storage/btree", []string{module + "/", "net/http"}, "pages of SQLite's are a format and depend on nothing of ours"},
	{"internal/db/engine", []string{module + "/internal/db/request", module + "/internal/db/replica", module + "/objectstore", "net/http"}, "the engine knows neither callers' documents nor buckets"},
	{"internal/db/request", []string{module + "/internal/db/engine", module + "/internal/db/commit", module + "/internal/db/payload", "net/http"}, "requests are read before anything is done"},
	{"internal/db/salvage", []string{module + "/internal/db/payload", module + "/internal/db/commit", module + "/internal/transfer", "net/http"}, "what is left of a file is read without what keeps a whole one"},
	{"internal/db/payload", []string{module + "/internal/base/dust", "net/http"}, "the payload engine lies between the catalog, the heap and the API"},
	{"internal/transfer", []string{module + "/internal/storage/catalog", module + "/internal/db/payload", module + "/internal/storage/heap", module + "/internal/storage/container", module + "/internal/db/commit", module + "/objectstore", "net/http"}, "transfers know the database by the interfaces that it gives them"},
	{"internal/transfer/importer", []string{module + "/internal/transfer/exporter"}, "the two directions do not know each other"},
	{"internal/transfer/exporter", []string{module + "/internal/transfer/importer"}, "the two directions do not know each other"},
	{"internal/transfer/localfs", []string{module + "/internal/base/ignore"}, "single local files know no transfer and its rules"},
	{"internal/db/replica", []string{module + "/objectstore", "net/http"}, "rows know no store"},
	{"bucketdb/internal/bucketformat", []string{module + "/objectstore", "net/http"}, "the bucket's bytes know no store"},
	{"bucketdb", []string{module + "/gateway", module + "/slatedb", "github.com/aws/"}, "the database in a bucket knows stores by their interface"},
	{"internal/bucketurl", []string{module + "/cmd", module + "/gateway", module + "/mirror", "github.com/spf13/"}, "the command and the C library both open URLs here"},
	{"bucketdb/internal/batchlog", []string{module + "/bucketdb/internal/crypt", "net/http"}, "the log does not know whether its store encrypts"},
	{"bucketdb/internal/crypt", []string{module + "/bucketdb/internal/batchlog", module + "/bucketdb/internal/bucketformat", module + "/internal/storage/catalog", module + "/internal/storage/container", "net/http"}, "objects are encrypted whatever they hold"},
	{"bucketdb/internal/bucket", bucketParts("crypt", "lineage", "check", "collect", "lazy"), "the objects of a database know neither keys nor who uses them"},
	{"bucketdb/internal/lineage", bucketParts("crypt", "bucket", "check", "collect", "lazy"), "a comparison knows a log by its interface, so that a file can be one"},
	{"bucketdb/internal/check", bucketParts("crypt", "lineage", "collect", "lazy"), "a check looks at the bucket alone, and changes nothing"},
	{"bucketdb/internal/collect", bucketParts("crypt", "lineage", "lazy"), "a GC needs no replica"},
	{"bucketdb/internal/lazy", bucketParts("crypt", "lineage", "check", "collect"), "fetching content moves no rows"},
	{"internal/history/backups", []string{module + "/history", module + "/objectstore", "net/http"}, "a backup is restored between two open databases, beneath replays and repairs"},
	{"bucketdb/internal/rescue", []string{module + "/objectstore", "net/http"}, "a rescue works on two open databases, and knows no store"},
	{"internal/base/spool", []string{module + "/", "net/http"}, "a spool depends on nothing of ours but the system"},
	{"internal/base/system", []string{module + "/", "net/http"}, "what the system gives depends on nothing of ours"},
	{"bucketdb/internal/damage", []string{module + "/internal/", module + "/objectstore"}, "errors depend on nothing of ours"},
	{"internal/base/dust", []string{module + "/", "net/http"}, "DUST is a format and depends on nothing of ours"},
	{"internal/base/status", []string{module + "/", "net/http"}, "errors depend on nothing of ours"},
	{"internal/storage/digest", []string{module + "/", "net/http"}, "a digest depends on nothing of ours but its error"},
	{"internal/base/ignore", []string{module + "/internal/transfer", module + "/internal/storage/catalog", "net/http"}, "patterns know neither transfers nor the database"},
	{"internal/base/parse", []string{module + "/", "net/http"}, "the readers of typed values depend on nothing of ours"},
	{"history", []string{module + "/objectstore", module + "/gateway", module + "/bucketdb", "net/http"}, "the history is read through the root's API alone"},
	{"cmd/stardust/internal/ui", []string{module + "/cmd/stardust/internal/", module + "/gateway", "github.com/spf13/"}, "the terminal knows no command and opens nothing"},
	{"cmd/stardust/internal/open", []string{module + "/cmd/stardust/internal/demo", module + "/gateway", "github.com/spf13/cobra"}, "opening knows no command"},
	{"cmd/stardust/internal/cli", rooms("files", "transfer", "past", "care", "serve", "mirrorcmd"), "what the commands share knows no command"},
	{"cmd/stardust/internal/files", rooms("transfer", "past", "care", "serve", "mirrorcmd"), "commands share code through cli"},
	{"cmd/stardust/internal/transfer", rooms("files", "past", "care", "serve", "mirrorcmd"), "commands share code through cli"},
	{"cmd/stardust/internal/past", rooms("files", "care", "serve", "mirrorcmd"), "commands share code through cli; only diff runs an import"},
	{"cmd/stardust/internal/care", rooms("files", "transfer", "past", "serve", "mirrorcmd"), "commands share code through cli"},
	{"cmd/stardust/internal/serve", rooms("files", "transfer", "past", "care", "mirrorcmd"), "commands share code through cli"},
	{"cmd/stardust/internal/mirrorcmd", rooms("files", "transfer", "past", "care", "serve"), "commands share code through cli"},
	{"cmd/stardust/internal/demo", []string{module + "/cmd/stardust/internal/open", "github.com/spf13/"}, "the demo reaches commands through the functions that it is given"},
	{"internal/base/treepath", []string{module + "/", "net/http"}, "the order of paths depends on nothing of ours"},
	{"internal/base/crc", []string{module + "/", "net/http"}, "checksums depend on nothing of ours"},
	{"internal/storage/seal", []string{module + "/", "net/http"}, "encryption depends on nothing of ours"},
	{"internal/storage/chunk", []string{module + "/", "net/http"}, "chunking depends on nothing of ours"},
	{"objectstore", []string{module + "/mirror", module + "/slatedb", module + "/gateway", module + "/internal/storage/catalog", module + "/internal/storage/container"}, "stores lie beneath the mirror, and beside the database"},
	{"objectstore/registry", clouds, "a program depends only on the drivers that it registers"},
	{"objectstore/memory", clouds, "a store in memory needs no cloud"},
	{"objectstore/file", clouds, "a store in a directory needs no cloud"},
	{"mirror", []string{module + "/slatedb", module + "/gateway", "github.com/aws/"}, "the mirror knows neither SlateDB nor clouds"},
	{"mirror/internal/order", []string{module + "/mirror/"}, "the lines know only paths"},
	{"mirror/internal/draft", []string{module + "/mirror/internal/download"}, "a download is one user of a draft among others"},
	{"mirror/internal/local", []string{module + "/slatedb", module + "/gateway", "github.com/aws/", "net/http"}, "the directory of local copies knows no remote"},
	{"gateway/s3/internal/auth", []string{module + "/objectstore", module + "/internal/"}, "signatures and bodies are checked without a store"},
	{"gateway/s3/internal/checksum", []string{module + "/objectstore", module + "/internal/"}, "checksums know no store"},
	{"gateway/s3err", []string{module + "/"}, "the table of S3's errors depends on nothing of ours"},
	{"slatedb", []string{module + "/gateway", "github.com/aws/", "net/http"}, "the policy knows neither HTTP nor clouds"},
}

// license lists the only folders that may import certain packages directly.
type license struct {
	packages []string // import path prefixes
	folders  []string
	why      string
}

var licenses = []license{
	{[]string{module + "/internal/transfer/importer", module + "/internal/transfer/exporter"}, []string{"", "internal/db/core", "internal/db/engine"}, "commands and programs reach the rules of a backup through the root package alone"},
	{[]string{"net/http"}, []string{"gateway", "client", "cmd", "bench", "examples/attachments", "objectstore/s3", "objectstore/gcs", "objectstore/azure", "objectstore/wire", "internal/testing/kit", "internal/testing/s3test", "internal/testing/gcstest", "internal/testing/azuretest"}, "only gateways, clients, drivers and programs speak HTTP"},
	{[]string{"github.com/aws/", "github.com/Azure/", "golang.org/x/oauth2"}, []string{"bench", "objectstore/s3", "objectstore/gcs", "objectstore/azure", "internal/testing/s3test", "internal/testing/azuretest"}, "only drivers know a cloud's SDK"},
}

func checkLicenses(t *testing.T, p *listed, folder string) {
	for _, l := range licenses {
		if slices.ContainsFunc(l.folders, func(allowed string) bool { return applies(allowed, folder) }) {
			continue
		}
		for _, dep := range p.Imports {
			if slices.ContainsFunc(l.packages, func(beginning string) bool { return strings.HasPrefix(dep, beginning) }) {
				t.Errorf("%s imports %s: %s", p.ImportPath, dep, l.why)
			}
		}
	}
}

// bucketParts returns internal packages of bucketdb.
func bucketParts(names ...string) (packages []string) {
	for _, name := range names {
		packages = append(packages, module+"/bucketdb/internal/"+name)
	}
	return packages
}

// importsRoot reports whether the packages in a folder may import the root package, as
// code built on the database does.
func importsRoot(folder string) bool {
	if applies("bucketdb/internal", folder) && folder != "bucketdb/internal/rescue" {
		return false // they work on objects and rows, not on open databases
	}
	return strings.HasPrefix(folder, "cmd/") || folder == "internal/testing/access" || folder == "e2e/platforms/visitor" || folder == "e2e/workers/worker" || strings.HasPrefix(folder, "gateway") ||
		strings.HasPrefix(folder, "bench") || strings.HasPrefix(folder, "examples/") || strings.HasPrefix(folder, "bucketdb") || folder == "client" || folder == "internal/nodes" || folder == "internal/bucketurl" || folder == "internal/documents" || applies("internal/history", folder) || strings.HasPrefix(folder, "history") || folder == ""
}

type listed struct {
	ImportPath string
	Imports    []string
	Deps       []string
}

// TestDependencyArrowsPointDown enforces the layout in docs/design/architecture.md.
func TestDependencyArrowsPointDown(t *testing.T) {
	need.Ask(t, need.Go)
	cmd := exec.Command("go", "list", "-json=ImportPath,Imports,Deps", module+"/...")
	var problems bytes.Buffer
	cmd.Stderr = &problems
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go list: %v\n%s", err, &problems)
	}
	seen := 0
	for decoder := json.NewDecoder(bytes.NewReader(out)); ; seen++ {
		var p listed
		if err := decoder.Decode(&p); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			t.Fatal(err)
		}
		checkArrows(t, &p)
	}
	if seen < 10 {
		t.Fatalf("go list named %d packages, so nothing was checked", seen)
	}
}

// asPublic names the internal part of a public folder as if it lay in that folder, so that one rule covers both.
var asPublic = strings.NewReplacer(
	module+"/internal/gateway/", module+"/gateway/",
	module+"/internal/history/replay", module+"/history/replay",
	module+"/internal/slatedb/", module+"/slatedb/",
	module+"/internal/store/", module+"/objectstore/",
)

func checkArrows(t *testing.T, p *listed) {
	p.ImportPath = asPublic.Replace(p.ImportPath)
	for _, paths := range [][]string{p.Imports, p.Deps} {
		for i, path := range paths {
			paths[i] = asPublic.Replace(path)
		}
	}
	folder := strings.TrimPrefix(strings.TrimPrefix(p.ImportPath, module), "/")
	for _, dep := range p.Imports {
		if dep == module && !importsRoot(folder) {
			t.Errorf("%s imports the root package: only commands, examples, gateways, clients, history and bucketdb may", p.ImportPath)
		}
	}
	checkLicenses(t, p, folder)
	for _, r := range rules {
		if !applies(r.folder, folder) {
			continue
		}
		for _, dep := range p.Deps {
			if dep == module+"/internal/base/crc" && applies("gateway/s3/internal", r.folder) {
				continue // the arithmetic that the endpoint's checksums share with the mirror
			}
			if dep == module+"/internal/base/status" && r.folder == "internal/storage/digest" || dep == module+"/internal/base/system" && r.folder == "internal/base/spool" {
				continue
			}
			for _, banned := range r.banned {
				if dep == strings.TrimSuffix(banned, "/") && dep != module || strings.HasPrefix(dep, banned) && !own(dep, folder) {
					t.Errorf("%s depends on %s: %s", p.ImportPath, dep, r.why)
				}
			}
		}
	}
}

// applies reports whether a rule covers a folder. Drivers and test helpers under
// objectstore may use SDKs and HTTP.
func applies(rule, folder string) bool {
	if rule == "" {
		return folder == ""
	}
	return folder == rule || strings.HasPrefix(folder, rule+"/")
}

// own reports whether a dependency is in the folder's own subtree.
func own(dep, folder string) bool {
	top, _, _ := strings.Cut(folder, "/")
	if top == "internal" {
		top = folder
	}
	return strings.HasPrefix(dep, module+"/"+top)
}

// rooms returns the import paths of packages of the command.
func rooms(names ...string) (paths []string) {
	for _, name := range names {
		paths = append(paths, module+"/cmd/stardust/internal/"+name)
	}
	return paths
}
