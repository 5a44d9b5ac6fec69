package tutorials

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/peertest"
)

// given is what the guides take for granted: some files, an S3 server with two buckets, and a service
// that writes to the file which replicate has. It is a page itself.
const given = "```sh\n" + `mkdir Documents Pictures && echo note >Documents/notes.txt && echo cat >Pictures/cat.jpg
stardust mkdir cloud.stardust /backups /data
STARDUST_ACCESS_KEY_ID=key STARDUST_SECRET_ACCESS_KEY=secret stardust serve cloud.stardust --listen 127.0.0.1:1
export AWS_ACCESS_KEY_ID=key AWS_SECRET_ACCESS_KEY=secret AWS_REGION=us-east-1 AWS_ENDPOINT_URL=http://127.0.0.1:1
printf '#!/bin/sh\ndate | stardust put $(grep -z media.stardust /proc/$PPID/cmdline) - /$$\n' >go/bin/gunicorn && chmod +x go/bin/gunicorn
` + "```\n"

// The lines that give a page its packages, from the source tree and a library that is built already.
const (
	withPython = `export STARDUST_LIBRARY='%[2]s' PYTHONPATH=~/site PYTHONDONTWRITEBYTECODE=1 PATH='%[1]s/bin/_python-data/bin':$PATH
python3 -m pip install -q --no-index --no-cache-dir --root-user-action=ignore --target ~/site '%[1]s/bindings/python'
`
	withNode = `export STARDUST_LIBRARY='%[2]s'
mkdir node_modules && ln -s '%[1]s/bindings/node' node_modules/stardustdb
`
)

// reader is somebody who has a clone, and has installed the program.
type reader struct {
	source, program string
}

func newReader(t *testing.T) *reader {
	t.Helper()
	if need.Short(t) {
		t.Skip("builds the program")
	}
	source, err := filepath.Abs("../..")
	kit.Must(t, err)
	return &reader{source: source, program: peertest.Program(t)}
}

// Each guide runs in a new home, from its first block to its last.
func TestTheGuidesWorkAsTheyAreWritten(t *testing.T) {
	t.Parallel()
	r := newReader(t)
	pages, _ := filepath.Glob(filepath.Join(r.source, "docs/*.md")) // the pattern is valid
	for _, path := range append(pages, filepath.Join(r.source, "README.md"), filepath.Join(r.source, "docs/reference/queries.md")) {
		text, err := os.ReadFile(path)
		kit.Must(t, err)
		page := strings.ReplaceAll(string(text), "2026-03-01T12:00:00Z", "now")
		if len(steps(page)) == 0 {
			continue
		}
		t.Run(filepath.Base(path), func(t *testing.T) {
			t.Parallel()
			packages := r.prepare(t, page)
			before := forThisMachine(t, given, r.source) + "```sh\n" + packages + "true\n```\n"
			follow(t, append(steps(before), steps(forThisMachine(t, page, r.source))...), newHome(t, r.program))
		})
	}
}

// prepare asks for the programs that a page uses. It returns the commands that install its packages.
func (r *reader) prepare(t *testing.T, page string) (commands string) {
	t.Helper()
	if strings.Contains(page, "curl ") {
		need.Ask(t, need.Curl)
	}
	if strings.Contains(page, "git merge-file") {
		need.Ask(t, need.Git)
	}
	if strings.Contains(page, "&& make\n") {
		need.Ask(t, need.Make)
	}
	if strings.Contains(page, "fusermount3 ") {
		need.Ask(t, need.FUSE)
	}
	if strings.Contains(page, "```python") {
		need.Ask(t, need.CC, need.PythonData)
		commands += fmt.Sprintf(withPython, r.source, peertest.Library(t))
	}
	if strings.Contains(page, "```js") {
		need.Ask(t, need.CC, need.Node, need.Koffi)
		commands += fmt.Sprintf(withNode, r.source, peertest.Library(t))
	}
	return commands
}
