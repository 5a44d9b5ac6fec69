package platforms

import (
	"archive/tar"
	"bufio"
	"bytes"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// windows runs the program under Wine, in a directory.
type windows struct {
	*testing.T
	dir string
}

func newWindows(t *testing.T) windows {
	w := windows{t, t.TempDir()}
	w.write("in/sub/kept", "first")
	w.write("in/sub/left", "second")
	return w
}

func (w windows) write(name, text string) {
	path := filepath.Join(w.dir, name)
	must(w.T, os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600))
}

// command splits a line at spaces. An @ stands for the directory, without Wine's drive Z.
func (w windows) command(line string) *exec.Cmd {
	args := strings.Fields(line)
	for i := range args {
		args[i] = strings.ReplaceAll(args[i], "@", w.dir)
	}
	return command(w.T, w.dir, "stardust.exe", args...)
}

// run expects an exit code, and texts in the output.
func (w windows) run(code int, line string, texts ...string) {
	w.Helper()
	cmd := w.command(line)
	out, err := cmd.CombinedOutput()
	missing := func(text string) bool { return !bytes.Contains(out, []byte(text)) }
	if cmd.ProcessState.ExitCode() != code || slices.ContainsFunc(texts, missing) {
		w.Errorf("%s: %v, want %d and %q\n%s", line, err, code, texts, out)
	}
}

// holds expects the files of a directory, each as path=content.
func (w windows) holds(dir string, want ...string) {
	w.Helper()
	var got []string
	files := os.DirFS(filepath.Join(w.dir, dir))
	err := fs.WalkDir(files, ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := fs.ReadFile(files, path)
		got = append(got, path+"="+string(content))
		return err
	})
	if err != nil || !slices.Equal(got, want) {
		w.Errorf("%s has %q, %v; want %q", dir, got, err, want)
	}
}

func TestWindowsBacksUpAndRestores(t *testing.T) {
	w := newWindows(t)
	w.run(0, `import Z:@\db .\in --exclude sub\left --preserve all`, "are not recorded on windows")
	w.run(0, `stat db sub/kept`, "0644")
	w.write("in/sub/kept", "changed")
	w.run(0, `import db Z:@\in\ --exclude Z:@\in\sub\left`)
	w.run(0, `forget db --keep-last 1 --compact`)
	w.run(0, `backup db copy`)
	w.run(0, `salvage copy saved`)
	w.write("out/sub/kept", "old")
	w.write("out/sub/extra", "old")
	w.run(0, `export saved Z:@\out --replace --delete`)
	w.holds("out", "sub/kept=changed")
}

func TestWindowsRepairsAFileInPlace(t *testing.T) {
	w := newWindows(t)
	w.run(0, `import db in`)
	file, err := os.ReadFile(w.dir + "/db")
	must(t, err)
	clear(file[:2*4096]) // both superblocks
	w.write("db", string(file))
	w.run(1, `check db`)
	w.run(0, `check --repair db in`)
	w.run(0, `cat db sub/kept`, "first")
}

func TestWindowsHasLocalStores(t *testing.T) {
	w := newWindows(t)
	for i, store := range []string{`.\s\`, `./s/`, `Z:@\s\`, `file:///Z:@/s/`, `file://Z:@/s/`} {
		w.run(0, fmt.Sprintf(`store put in\sub\kept %sd/%d`, store, i))
	}
	w.holds("s/d", "0=first", "1=first", "2=first", "3=first", "4=first")
	w.run(0, `import db in`)
	w.run(0, `push db file:///Z:@/bucket`)
	w.run(0, `rm file:///Z:@/bucket sub/left`)
	w.run(0, `clone Z:@\bucket clone`)
	w.run(0, `export clone out`)
	w.holds("out", "sub/kept=first")
}

func TestAnExportReportsWhatWindowsCannotHold(t *testing.T) {
	w := newWindows(t)
	refused := []string{`d\x`, "d/x.", "d/x ", "d/x:stream", "d./x", "nul.txt", "what?", "twin"}
	var archive bytes.Buffer
	entries := tar.NewWriter(&archive)
	for _, name := range append(refused, "d/x", "TWIN") {
		must(t, entries.WriteHeader(&tar.Header{Name: name, Mode: 0o644, Size: int64(len(name))}))
		_, err := io.WriteString(entries, name)
		must(t, err)
	}
	must(t, entries.Close())
	untar := w.command("untar db")
	untar.Stdin = &archive
	must(t, untar.Run())
	for range 2 {
		w.run(1, `export db out --replace`, `contain '\\'`, "contain ':'", "contain '?'", "a dot or a space", "a device", `"TWIN"`)
		w.holds("out", "TWIN=TWIN", "d/x=d/x")
	}
	w.run(1, `get db d/x. out\d --replace`, "a dot or a space")
}

func TestWindowsHasOneWriterAndSaysSo(t *testing.T) {
	w := newWindows(t)
	holder := visit(t, "stored", command(t, w.dir, "visitor.exe", "db", "first"))
	w.run(0, `ls db`, "first")
	visit(t, "it has no guests", command(t, w.dir, "visitor.exe", "db", "second")).kill()
	holder.kill()
	w.run(0, `mv db first moved --lock-timeout 5m`)
}

func TestWindowsKeepsAccounts(t *testing.T) {
	w := newWindows(t)
	w.run(0, `token add accounts first`)
	w.run(0, `token add accounts second`)
}

func TestTheSidecarOnWindowsKeepsWhatItFetches(t *testing.T) {
	w := newWindows(t)
	content := strings.Repeat("0123456789", 200_000)
	w.write("s/object", content)
	sidecar := w.command(`mirror serve --upstream .\s --dir copies --policy lru --limit 5MiB --anonymous --listen 127.0.0.1:0`)
	output, err := sidecar.StdoutPipe()
	sidecar.Stderr = sidecar.Stdout
	must(t, err, sidecar.Start())
	t.Cleanup(func() { _ = sidecar.Wait() })
	address := ""
	for lines := bufio.NewScanner(output); address == "" && lines.Scan(); {
		address = regexp.MustCompile(`http://127\.0\.0\.1:\d+`).FindString(lines.Text())
	}
	for range 1000 { // the copy is named after the answer
		response, err := http.Get(address + "/mirror/object")
		must(t, err)
		got, err := io.ReadAll(response.Body)
		must(t, err, response.Body.Close())
		if string(got) != content {
			t.Fatalf("%s with %d bytes", response.Status, len(got))
		}
		kept, err := filepath.Glob(w.dir + "/copies/*.obj")
		if err == nil && len(kept) == 1 {
			return
		}
	}
	t.Error("no copy is kept")
}

func TestTheDLLHasEveryFunctionAndRunsTheExamples(t *testing.T) {
	header, err := os.ReadFile("../../cmd/libstardust/stardust.h")
	must(t, err)
	var functions []string
	for _, match := range regexp.MustCompile(`(?m)^(?:const )?\w+ \*?(stardust_\w+)\(`).FindAllSubmatch(header, -1) {
		functions = append(functions, string(match[1]))
	}
	out, err := command(t, t.TempDir(), "library.exe", functions...).CombinedOutput()
	if err != nil || len(functions) < 50 {
		t.Errorf("%d functions: %v\n%s", len(functions), err, out)
	}
}

func TestNoKeyLandsOnAnotherOnWindows(t *testing.T) {
	w := newWindows(t)
	w.run(0, `store put in\sub\kept .\s\key`)
	for _, line := range []string{`store put in\sub\left .\s\KEY`, `store get .\s\KEY -`, `store rm .\s\KEY`} {
		w.run(1, line, `takes "KEY" for "key"`)
	}
	w.run(0, `store get .\s\key -`, "first")
	w.write("s/SUB/kept", "other")
	w.run(1, `store cp -r .\in .\s`, `takes "sub" for "SUB"`)
	w.holds("s/SUB", "kept=other")
}

func TestAPassphraseCommandKeepsItsQuotesOnWindows(t *testing.T) {
	w := newWindows(t)
	w.write("my key", "secret")
	w.write("key", "secret")
	must(t, command(t, w.dir, "stardust.exe", "create", "db", "--encrypt", "--passphrase-command", `type "my key"`).Run())
	w.run(0, `ls db --passphrase-file key`)
}

func TestPatternsAsTheyAreTypedOnWindows(t *testing.T) {
	w := newWindows(t)
	w.write("in/sub/#recycle/old", "third")
	for _, pattern := range []string{`#recycle`, `#Recycle`, `LEFT`, `.\in\sub\#recycle\`, `Z:@/in/sub/left`, `z:@\IN\sub\left`, `@\in\sub\left`, `z:@\in\*\left`} {
		w.run(0, `import db in --dry-run --exclude `+pattern, "1 path excluded")
		w.run(0, `import db in --into / --dry-run --exclude `+pattern, "1 path excluded")
	}
}

func TestAnExportSparesADatabaseThatIsClaimed(t *testing.T) {
	w := newWindows(t)
	w.run(0, `import db in`)
	for _, name := range []string{"db", "db-stardust-claim", "db-wal", "extra", "extra-wal"} {
		w.write("out/"+name, "")
	}
	w.run(0, `export db sub out --delete`, "in use on a network file system")
	w.holds("out", "db=", "db-stardust-claim=", "db-wal=", "kept=first", "left=second")
}
