package tutorials

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/kit"
)

// slowUpload follows the example's page. A pipe holds far less than 3 MB, so ada's upload is under way when bob's
// begins. If ada's upload had a turn, bob's would wait for 30 seconds, until that turn counts as abandoned.
const slowUpload = "```console\n" + `$ mkfifo client
$ python3 library.py upload ada 2027-01-01 <client >slow.txt & slow=$!
$ exec 4>client && head -c 3000000 /dev/zero >&4
$ echo 'A note' | timeout 25 python3 library.py upload bob 2027-01-01
/documents/5
$ exec 4>&- && wait $slow && cat slow.txt
/documents/6
$ stardust cat library.stardust /documents/6 | wc -c
3000000
` + "```\n"

// namelessVisitor follows the example's page too.
const namelessVisitor = "```console\n" + `$ python3 library.py search 2>/dev/null || echo refused
refused
$ python3 library.py search --user '' 2>/dev/null || echo refused
refused
` + "```\n"

func TestTheDocumentLibraryWorksAndASlowUploadHoldsUpNobody(t *testing.T) {
	t.Parallel()
	r := newReader(t)
	example := filepath.Join(r.source, "examples/library")
	page, err := os.ReadFile(filepath.Join(example, "README.md"))
	kit.Must(t, err)
	install := step{command: r.prepare(t, "```python") + "cp '" + example + "/library.py' .\n"}
	follow(t, slices.Concat([]step{install}, steps(string(page)), steps(namelessVisitor), steps(slowUpload)), newHome(t, r.program))
}
