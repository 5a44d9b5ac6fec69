package packages

import (
	"encoding/json"
	"net/http"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/internal/base/release"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// serveRegistry returns the address of a registry for npm that has only these tarballs. It also describes koffi's packages
// for other platforms, which npm does not download, but needs in a lock file.
func serveRegistry(t *testing.T, tarballs ...string) string {
	type object = map[string]any
	documents, files := map[string]object{}, map[string]string{}
	for _, tarball := range tarballs {
		var manifest object
		kit.Must(t, json.Unmarshal(kit.Run(t, exec.Command("tar", "-xOf", tarball, "package/package.json")), &manifest))
		path := "/" + manifest["name"].(string)
		documents[path], files[path+".tgz"] = manifest, tarball
	}
	for name, version := range documents["/koffi"]["optionalDependencies"].(object) {
		if documents["/"+name] == nil {
			system, cpu, _ := strings.Cut(strings.TrimPrefix(name, "@koromix/koffi-"), "-")
			documents["/"+name] = object{"name": name, "version": version, "os": []string{system}, "cpu": []string{cpu}}
		}
	}
	address := kit.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		manifest, file := documents[r.URL.Path], files[r.URL.Path]
		switch {
		case file != "":
			http.ServeFile(w, r, file)
		case manifest != nil:
			_ = json.NewEncoder(w).Encode(object{"name": manifest["name"], "versions": object{manifest["version"].(string): manifest}})
		default:
			http.NotFound(w, r)
		}
	}))
	for path, manifest := range documents {
		manifest["dist"] = object{"tarball": address + path + ".tgz"}
	}
	return address
}

func TestThePackageForNode(t *testing.T) {
	node, npm := need.Program(t, need.Node), need.Program(t, need.Npm)
	dist := newUser(t).dist
	platform := "linux-" + strings.Replace(runtime.GOARCH, "amd64", "x64", 1)
	var koffi []string // its own package, and that of its native code
	own := need.Program(t, need.Koffi)
	for _, dir := range []string{own, filepath.Join(own, "..", "@koromix", "koffi-"+platform)} {
		koffi = append(koffi, filepath.Join(t.TempDir(), "koffi.tgz"))
		kit.Run(t, exec.Command("tar", "-C", dir, "--transform", "s/^./package/", "-cf", koffi[len(koffi)-1], "."))
	}
	ours, err := filepath.Glob(filepath.Join(dist, "stardustdb-*.tgz"))
	kit.Must(t, err)
	published, unpublished := serveRegistry(t, append(ours, koffi...)...), serveRegistry(t, koffi...)

	install := func(t *testing.T, registry string, args ...string) *user {
		u := newUser(t, node, "/bin/sh") // koffi has a script that looks for its own binary
		u.write("package.json", "{}")
		u.write(".npmrc", "audit=false\nupdate-notifier=false\nregistry="+registry)
		u.copy("testdata/store.mjs", ".")
		u.run(npm, append([]string{"install"}, args...)...)
		return u
	}
	t.Run("gets only its platform's library from a registry", func(t *testing.T) {
		u := install(t, published, "stardustdb")
		u.run(node, "store.mjs", "in", "out")
		u.wantCopy("out")
		libraries, err := filepath.Glob(filepath.Join(u.dir, "node_modules/@stardustdb/*"))
		if len(libraries) != 1 {
			t.Errorf("npm installed %q: %v", libraries, err)
		}
	})
	t.Run("opens a bucket", func(t *testing.T) {
		u := install(t, published, "stardustdb")
		url := u.newBucket()
		u.run(node, "store.mjs", "in", "out", url)
		u.wantCopy("out")
		u.wantInBucket(url)
	})
	t.Run("converts 5,000 uploads with child processes", func(t *testing.T) {
		u := install(t, published, "stardustdb")
		u.env = append(u.env, "PATH=/usr/bin:/bin") // for the converter
		u.copy("../../cmd/libstardust/testdata/handlers/host.js", ".")
		u.run(node, "host.js", "stardustdb", "5000", "0")
	})
	t.Run("installs from files, and again from the lock file", func(t *testing.T) {
		libraries, err := filepath.Glob(filepath.Join(dist, "stardustdb-*-*.tgz"))
		kit.Must(t, err)
		u := install(t, unpublished, append(libraries, "--save-optional")...)
		u.run(npm, "install", u.built("stardustdb-"+release.Version+".tgz"))
		u.run(npm, "ci")
		u.run(node, "store.mjs", "in", "out")
		u.wantCopy("out")
	})
	t.Run("says why it has no library", func(t *testing.T) {
		u := install(t, published, "--libc=musl", "stardustdb")
		u.fails("install the optional dependency @stardustdb/"+platform, node, "store.mjs")
		u.fails("as on Alpine", node, "-e", "process.report.getReport = () => ({header: {}}); require('stardustdb')")
	})
}
