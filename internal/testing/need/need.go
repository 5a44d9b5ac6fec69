package need

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
)

// Thing names something that a machine has or lacks.
type Thing string

// What tests ask for.
const (
	Race            Thing = "race"               // a C compiler, with which the race detector builds
	Go              Thing = "go"                 // the go command, which Wine lacks
	Run386          Thing = "386"                // a kernel that runs 32-bit programs
	Versitygw       Thing = "versitygw"          // the S3 server, built into bin/
	VersitygwSuite  Thing = "versitygw-suite"    // the tests that it brings, built into bin/
	Node            Thing = "node"               // Node.js 26 or later
	SlateDB         Thing = "slatedb"            // SlateDB for Node.js, by npm
	SlateDBPython   Thing = "slatedb-python"     // SlateDB for Python, by pip, in bin/
	Cargo           Thing = "cargo"              // Rust, with clippy and rustfmt
	AWSJavaScript   Thing = "aws-js"             // the AWS SDK for JavaScript, by npm
	AWS             Thing = "aws"                // Debian's awscli
	S3cmd           Thing = "s3cmd"              // Debian's s3cmd
	Flatc           Thing = "flatc"              // the FlatBuffers compiler, pinned
	Chromium        Thing = "chromium"           // a browser
	Playwright      Thing = "playwright"         // drives a browser, by npm
	TypeScript      Thing = "typescript"         // compiles the TypeScript client, by npm
	Rclone          Thing = "rclone"             // Debian's rclone
	Cadaver         Thing = "cadaver"            // Debian's WebDAV client
	Litmus          Thing = "litmus"             // Debian's tests of WebDAV
	Davfs           Thing = "davfs2"             // Debian's davfs2, and the right to mount
	Nginx           Thing = "nginx"              // Debian's nginx
	Restic          Thing = "restic"             // Debian's restic
	Litestream      Thing = "litestream"         // conda-forge's litestream, in bin/
	SeaweedFS       Thing = "seaweedfs"          // conda-forge's SeaweedFS, an S3 server, in bin/
	MinIO           Thing = "minio"              // conda-forge's MinIO, an S3 server, in bin/
	Ceph            Thing = "ceph"               // Debian's Ceph with its S3 gateway, in bin/
	Promtool        Thing = "promtool"           // evaluates alerting rules; from Debian's prometheus, in bin/
	GCS             Thing = "fake-gcs"           // an emulator of Google Cloud Storage, built into bin/
	Azurite         Thing = "azurite"            // an emulator of Azure Blob Storage, by npm
	CC              Thing = "cc"                 // a C compiler, for the C library
	CXX             Thing = "g++"                // a C++ compiler, for its header
	Clang           Thing = "clang"              // a second C compiler
	Valgrind        Thing = "valgrind"           // looks for leaks in programs that use it
	Make            Thing = "make"               // installs it
	PkgConfig       Thing = "pkg-config"         // tells compilers where it is
	Python          Thing = "python3"            // calls it, as does Node.js with koffi
	Koffi           Thing = "koffi"              // calls C from Node.js, by npm
	Jest            Thing = "jest"               // runs tests of programs for Node.js, by npm
	Pip             Thing = "pip"                // a Python that has pip
	PythonData      Thing = "python-data"        // conda-forge's Python with pandas, pyarrow, fsspec, DuckDB, zarr, xarray, gunicorn and pytest, in bin/
	FastAPI         Thing = "fastapi"            // FastAPI and uvicorn for that Python, by pip, in bin/
	Express         Thing = "express"            // a web framework for Node.js, by npm
	Django          Thing = "django"             // Django and Pillow for that Python, by pip, in bin/
	Tables          Thing = "tables"             // Polars, deltalake, pyiceberg and pylance for that Python, by pip, in bin/
	Npm             Thing = "npm"                // packs and installs tarballs
	Nfpm            Thing = "nfpm"               // makes the .deb and the .rpm, built into bin/
	Umoci           Thing = "umoci"              // unpacks the OCI image
	OldestPython    Thing = "oldest-python"      // the oldest Python that the wheel claims, from conda-forge, in bin/
	NewestPython    Thing = "newest-python"      // the newest, likewise
	PythonModels    Thing = "python-models"      // conda-forge's Python with PyTorch, datasets, safetensors and DuckDB, in bin/
	Actionlint      Thing = "actionlint"         // conda-forge's linter of GitHub's workflows, in bin/
	Dpkg            Thing = "dpkg-deb"           // unpacks the .deb
	GCCSanitizers   Thing = "gcc's sanitizers"   // find faults of memory
	ClangSanitizers Thing = "clang's sanitizers" // the same with clang
	Attributes      Thing = "xattr"              // extended attributes in the temporary directory
	Mount           Thing = "mount"              // the right to mount a tmpfs
	Ordinary        Thing = "ordinary user"      // a user whom permissions bind
	Case            Thing = "case"               // names that differ in case are different files
	Symlinks        Thing = "symlinks"           // symbolic links in the temporary directory
	RawNames        Thing = "raw names"          // names that are not UTF-8 in the temporary directory, which APFS refuses
	Terminal        Thing = "terminal"           // pseudo-terminals, from /dev/ptmx
	FUSE            Thing = "fuse"               // /dev/fuse and fusermount3, to mount a database
	SQLite3         Thing = "sqlite3"            // Debian's sqlite3
	Git             Thing = "git"                // git
	Curl            Thing = "curl"               // curl
	Rsync           Thing = "rsync"              // rsync
	Vim             Thing = "vim"                // an editor that saves by renaming
	ACLTools        Thing = "acl"                // setfacl and setfattr
	ExFAT           Thing = "exfat"              // exfat-fuse, and the right to mount an image
	Ext4            Thing = "ext4"               // mkfs.ext4, and the right to mount an image and to freeze it
	Btrfs           Thing = "btrfs"              // btrfs-progs, and the right to mount an image of that file system
	XFS             Thing = "xfs"                // mkfs.xfs, likewise
	GVisor          Thing = "runsc"              // Debian's gVisor
	MemoryLimit     Thing = "cgroup"             // the right to make a control group with a limit on memory
	Systemd         Thing = "systemd-analyze"    // checks the unit in deploy/
	Ruff            Thing = "ruff"               // the linter of Python, in bin/
	Mypy            Thing = "mypy"               // the checker of Python's types, in bin/
	ESLint          Thing = "eslint"             // the linter of JavaScript, by npm
	Shellcheck      Thing = "shellcheck"         // Debian's linter of shell scripts
	TSC             Thing = "tsc"                // checks JavaScript's types, by npm
	Wine            Thing = "wine"               // runs programs for Windows, in bin/
	QEMU            Thing = "qemu"               // runs programs for arm64
	MinGW           Thing = "mingw"              // a C compiler for Windows
	Strace          Thing = "strace"             // counts flushes
	Namespaces      Thing = "namespaces"         // the right to make them, as a container's runtime does
	SSHFS           Thing = "sshfs"              // a share whose locks stay on each client
)

// WithoutVariable names an environment variable with things, separated by
// commas, that count as absent: it shows what a poorer machine would do. The name
// "programs" stands for all that can be installed, but excuses none; see [Answer.Missing].
const WithoutVariable = "STARDUST_WITHOUT"

// entry is what is known of a thing.
type entry struct {
	thing Thing
	loses string // what is not tested without it
	get   string // how to get it; empty when only another machine has it
	find  func() (path string, err error)
}

// entries lists all things. Programs beside a path in /usr/bin may be others of
// the same name, so that Debian's are asked for by path.
func entries() []entry {
	const deps = "make deps"
	return []entry{
		{Race, "data races: the tests run without the race detector", "apt-get install gcc libc6-dev", raceDetector},
		{Go, "what builds or lists packages", "put go in the PATH", present("go")},
		{Run386, "32 bits: those tests are only compiled", "", run386},
		{Versitygw, "the S3 driver, commands and endpoint against a real server", deps, built("versitygw")},
		{VersitygwSuite, "the S3 endpoint with the tests of versitygw", deps, built("versitygw-suite")},
		{Node, "the end-to-end tests and the JavaScript client", "install Node.js 26 or later", node},
		{SlateDB, "SlateDB 0.12 behind the sidecar", deps + ", with npm", module("e2e/slatedb/node_modules/@slatedb/uniffi")},
		{SlateDBPython, "today's SlateDB behind the sidecar", deps + ", with pip", built("_slatedb")},
		{Cargo, "the crate for Rust", "install Rust with rustup", program("cargo")},
		{AWSJavaScript, "the S3 endpoint with the SDK for JavaScript", deps + ", with npm", module("tools/s3conformance/js/node_modules/@aws-sdk/client-s3")},
		{AWS, "the S3 endpoint with the AWS command line", "apt-get install awscli", program("/usr/bin/aws")},
		{S3cmd, "the S3 endpoint with s3cmd", "apt-get install s3cmd", program("s3cmd")},
		{Flatc, "that the generated FlatBuffers code is current", "apt-get install flatbuffers-compiler", flatc},
		{Chromium, "the pages in a browser", "apt-get install chromium", program("chromium", "chromium-browser", "google-chrome")},
		{Playwright, "the page of a database in a browser", deps + ", with npm", module("e2e/page/node_modules/playwright-core")},
		{TypeScript, "the TypeScript client", deps + ", with npm", module("client/typescript/node_modules/typescript")},
		{Rclone, "WebDAV with rclone", "apt-get install rclone", program("rclone")},
		{Cadaver, "WebDAV with cadaver", "apt-get install cadaver", present("cadaver")},
		{Litmus, "WebDAV with the tests of others", "apt-get install litmus", present("litmus")},
		{Davfs, "WebDAV as a mounted directory", "as root, apt-get install davfs2", davfs},
		{Nginx, "the server behind a reverse proxy", "apt-get install nginx", present("/usr/sbin/nginx")},
		{Restic, "a database over S3 with restic's repository in it", "apt-get install restic", present("restic")},
		{Litestream, "a database over S3 with litestream's replicas in it", deps + ", with micromamba", built("litestream")},
		{SeaweedFS, "the S3 driver against a second server", deps + ", with micromamba", built("weed")},
		{MinIO, "the S3 driver and a database against MinIO", deps + ", with micromamba", built("minio")},
		{Ceph, "the S3 driver and a backup against Ceph", "make platform-deps, on Debian for amd64", built("_ceph/usr/bin/radosgw")},
		{Promtool, "that the mirror's alerts fire", deps + ", with apt-get", built("promtool")},
		{GCS, "the driver for Google Cloud Storage against an emulator", deps, built("fake-gcs-server")},
		{Azurite, "the driver for Azure against an emulator", deps + ", with npm", module("tools/azurite/node_modules/azurite")},
		{CC, "the C library", "apt-get install gcc libc6-dev", program("cc")},
		{CXX, "the C library's header in C++", "apt-get install g++", program("g++")},
		{Clang, "the C library with clang", "apt-get install clang-22", program("clang-22")},
		{Valgrind, "leaks of the C library", "apt-get install valgrind", program("valgrind")},
		{Make, "the C library as it is installed", "apt-get install make", program("make")},
		{PkgConfig, "what pkg-config says of the C library", "apt-get install pkg-config", program("pkg-config")},
		{Python, "the C library from Python", "install Python 3.14 or later", program("python3")},
		{Koffi, "the C library from Node.js", deps + ", with npm", module("bindings/node/node_modules/koffi")},
		{Jest, "the package for Node.js under Jest", deps + ", with npm", module("tools/jest/node_modules/jest")},
		{Pip, "the wheel", deps + ", with micromamba", built("_python-oldest/bin/python")},
		{PythonData, "the wheel with pandas, pyarrow, fsspec and DuckDB", deps + ", with micromamba", built("_python-data/bin/python")},
		{FastAPI, "a web service in Python", deps + ", with micromamba", built("_fastapi")},
		{Express, "a web service in Node.js", deps + ", with npm", module("tools/express/node_modules/express")},
		{Django, "the storage for Django, and the tutorial of a service", deps + ", with micromamba", built("_django")},
		{Tables, "Delta, Iceberg and Lance tables behind sidecars", deps + ", with micromamba", built("_tables")},
		{Npm, "the tarballs for Node.js", "install Node.js with npm", program("npm")},
		{Nfpm, "the .deb and the .rpm", deps, built("nfpm")},
		{Umoci, "the image of a release", "apt-get install umoci", program("umoci")},
		{OldestPython, "signals, and a release's wheel, on the oldest Python", deps + ", with micromamba", built("_python-oldest/bin/python")},
		{PythonModels, "the tutorial with a real model, and a training job", "make pythons, with micromamba", built("_python-models/bin/python")},
		{NewestPython, "a release's wheel on the newest Python", "make pythons, with micromamba", built("_python-newest/bin/python")},
		{Actionlint, "the lint of the workflows", deps + ", with micromamba", built("actionlint")},
		{Dpkg, "the files of the .deb", "apt-get install dpkg", program("dpkg-deb")},
		{GCCSanitizers, "faults of memory in the C library", "apt-get install gcc", sanitizers("gcc")},
		{ClangSanitizers, "the same with clang", "apt-get install clang-22 libclang-rt-22-dev", sanitizers("clang-22")},
		{Attributes, "what runs versitygw", "set TMPDIR to a file system with extended attributes", attributes},
		{Mount, "full disks and bind mounts", "run as root", mount},
		{Ordinary, "read-only places, as an ordinary user meets them", "run as another user than root", ordinary},
		{Case, "names that differ in case or spelling as files", "set TMPDIR to a file system that tells case apart", caseSensitive},
		{Symlinks, "symbolic links", "set TMPDIR to a file system with symbolic links", symlinks},
		{RawNames, "names that are not UTF-8", "set TMPDIR to a file system that takes any bytes as a name", rawNames},
		{Terminal, "prompts at a terminal", "", terminal},
		{FUSE, "the mount", "apt-get install fuse3; load the module fuse, or give the container /dev/fuse", fuse},
		{SQLite3, "SQLite on the mount", "apt-get install sqlite3", program("sqlite3")},
		{Git, "git on the mount", "apt-get install git", program("git")},
		{Curl, "three of the tutorials", "apt-get install curl", program("curl")},
		{Vim, "saves by vim on the mount", "apt-get install vim", program("vim")},
		{Rsync, "rsync on the mount", "apt-get install rsync", program("rsync")},
		{ACLTools, "that access lists and extended attributes are restored", "apt-get install acl attr", aclTools},
		{ExFAT, "exports and pushes to a disk that ignores case", "as root, apt-get install exfat-fuse exfatprogs", exFAT},
		{Ext4, "writes to a frozen disk", "as root, apt-get install e2fsprogs", fileSystem("ext4")},
		{Btrfs, "a full btrfs", "as root, apt-get install btrfs-progs", fileSystem("btrfs")},
		{XFS, "a full XFS", "as root, apt-get install xfsprogs", fileSystem("xfs")},
		{GVisor, "the error under gVisor", "apt-get install runsc", present("runsc")},
		{MemoryLimit, "a small container", "run as root, with the memory controller of cgroups", memoryLimit},
		{Systemd, "that systemd accepts the unit in deploy/", "apt-get install systemd", program("systemd-analyze")},
		{Ruff, "the lint of Python", deps + ", with micromamba", built("_python-lint/bin/ruff")},
		{Mypy, "the types of Python", deps + ", with micromamba", built("_python-lint/bin/mypy")},
		{ESLint, "the lint of JavaScript and TypeScript", deps + ", with npm", module("tools/lint/node_modules/eslint")},
		{Shellcheck, "the lint of shell scripts", "apt-get install shellcheck", program("shellcheck")},
		{TSC, "the types of JavaScript", deps + ", with npm", module("tools/lint/node_modules/typescript")},
		{Wine, "Windows", "make platform-deps, on Debian for amd64", built("_wine/wine")},
		{QEMU, "the exchange of files with arm64", "apt-get install qemu-user", program("qemu-aarch64")},
		{MinGW, "the DLL", "apt-get install gcc-mingw-w64-x86-64-win32", program("x86_64-w64-mingw32-gcc")},
		{Strace, "workers that are restarted under load", "apt-get install strace", program("strace")},
		{Namespaces, "workers in containers", "allow user namespaces", namespaces},
		{SSHFS, "a database on a share", "apt-get install sshfs openssh-sftp-server", sshfs},
	}
}

// Ask skips the test when one of the things is absent, and says how to get it.
func Ask(t testing.TB, things ...Thing) {
	t.Helper()
	for _, thing := range things {
		Program(t, thing)
	}
}

// Program returns the path of a thing that is a program, or skips the test.
func Program(t testing.TB, thing Thing) string {
	t.Helper()
	path, err := find(thing)
	if err != nil {
		noteAbsence(t, thing)
		t.Skip(err)
	}
	return path
}

// Has reports whether the machine has a thing, for a test that does less without it.
func Has(t testing.TB, thing Thing) bool {
	t.Helper()
	if Here(thing) != nil {
		noteAbsence(t, thing)
		return false
	}
	return true
}

// noteAbsence has a test run again where the thing may be present.
func noteAbsence(t testing.TB, thing Thing) {
	t.Helper()
	if without(thing) {
		addToList(t, ShortenedVariable)
	} else {
		AlsoAsRoot(t)
	}
}

// Here returns nil when the machine has a thing, and otherwise an error that
// says what is absent and how to get it.
func Here(thing Thing) error {
	_, err := find(thing)
	return err
}

// Answer is what the machine says about a thing.
type Answer struct {
	Thing  Thing
	Absent error  // nil when it is here
	Loses  string // what is not tested without it
}

// Missing reports whether the thing is a program that is absent, although this machine could run it
// and [WithoutVariable] does not name it. "make ci" then fails.
func (a Answer) Missing() bool {
	installable := a.Thing.isProgram() || a.Thing == Race
	return a.Absent != nil && installable && !errors.Is(a.Absent, errUnfit) && !isNamed(a.Thing)
}

// errUnfit says that installing a program would not help.
var errUnfit = errors.New("not possible here")

func unfit(err error) error { return fmt.Errorf("%w: %w", errUnfit, err) }

// All asks for everything.
func All() []Answer {
	var answers []Answer
	for _, e := range entries() {
		answers = append(answers, Answer{e.thing, Here(e.thing), e.loses})
	}
	return answers
}

func find(thing Thing) (string, error) {
	all := entries()
	i := slices.IndexFunc(all, func(e entry) bool { return e.thing == thing })
	if i < 0 {
		return "", fmt.Errorf("%q is nothing that can be asked for", thing)
	}
	path, err := "", error(nil)
	if without(thing) {
		err = errors.New("left out by " + WithoutVariable)
	} else {
		path, err = all[i].find()
	}
	if err == nil {
		return path, nil
	}
	if all[i].get == "" {
		return "", fmt.Errorf("%s is absent: %w", thing, err)
	}
	return "", fmt.Errorf("%s is absent: %w (%s)", thing, err, all[i].get)
}

// isProgram reports whether a thing is installed, and not what the machine, its
// kernel or the user are like.
func (t Thing) isProgram() bool {
	return !slices.Contains([]Thing{Go, Race, Run386, Attributes, Mount, MemoryLimit, Ordinary, Case, Symlinks, RawNames, Terminal}, t)
}

func without(thing Thing) bool { return isNamed(thing) || isNamed("programs") && thing.isProgram() }

func isNamed(thing Thing) bool {
	return slices.Contains(strings.Split(os.Getenv(WithoutVariable), ","), string(thing))
}
