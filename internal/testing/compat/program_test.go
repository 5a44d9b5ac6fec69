package compat

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/peertest"
)

func TestTheProgramOffersWhatEveryReleaseDid(t *testing.T) {
	t.Parallel()
	now := programFacts(t, peertest.Program(t))
	eachRelease(t, func(t *testing.T, release string) {
		checkRecord(t, release, "program.txt", func(fact string) bool { return now[fact] })
	})
}

// program runs the command line, of this source or of a release, in a directory.
type program struct {
	t         *testing.T
	path, dir string
}

// try runs a command and returns its standard output and exit code.
func (p program) try(input []byte, args ...string) (stdout []byte, code int, err error) {
	var stderr bytes.Buffer
	cmd := exec.CommandContext(p.t.Context(), p.path, args...)
	cmd.Dir, cmd.Stdin, cmd.Stderr = p.dir, bytes.NewReader(input), &stderr
	cmd.Env = []string{"HOME=" + filepath.Join(p.dir, "home"), "TMPDIR=" + os.TempDir()}
	if stdout, err = cmd.Output(); err != nil {
		err = fmt.Errorf("stardust %s: %w\n%s%s", strings.Join(args, " "), err, stdout, &stderr)
	}
	return stdout, cmd.ProcessState.ExitCode(), err
}

// run is try for a command that must succeed.
func (p program) run(args ...string) []byte {
	p.t.Helper()
	stdout, _, err := p.try(nil, args...)
	must(p.t, err)
	return stdout
}

func (p program) write(name, text string) {
	p.t.Helper()
	name = filepath.Join(p.dir, name)
	must(p.t, errors.Join(os.MkdirAll(filepath.Dir(name), 0o777), os.WriteFile(name, []byte(text), 0o666)))
}

// programFacts returns what scripts and clients can depend on, by using the program.
func programFacts(t *testing.T, path string) facts {
	t.Helper()
	p, f := program{t, path, t.TempDir()}, facts{}
	f.addCommands(p)
	for _, unlisted := range []string{"fsck", "gc"} {
		usage, _, _ := p.try(nil, unlisted, "--help")
		if bytes.Contains(usage, []byte("Usage:\n  stardust "+unlisted)) {
			f.add("command", unlisted)
			f.addCommands(p, unlisted)
		}
	}
	f.addOutputs(p)
	f.addServers(p)
	return f
}

var (
	commandLine = regexp.MustCompile(`(?m)^  ([a-z][a-z-]*) +[A-Z]`)
	flagLine    = regexp.MustCompile(`(?m)^  (?:(-\w),|   ) (--[\w-]+)( \S+)?  `)
)

// addCommands adds the commands and flags that a command's help shows, and theirs.
func (f facts) addCommands(p program, command ...string) {
	name := strings.Join(command, " ")
	_, help, _ := strings.Cut(string(p.run(append(command, "--help")...)), "Usage:\n")
	for _, flag := range flagLine.FindAllStringSubmatch(help, -1) {
		kind := "switch"
		if flag[3] != "" {
			kind = "flag"
		}
		f.add(kind, strings.TrimSpace(name+" "+flag[2]))
		if flag[1] != "" {
			f.add(kind, strings.TrimSpace(name+" "+flag[2]), flag[1])
		}
	}
	// Where -h means something else after FILE, as in ls -lh, it asks for help when it is alone.
	if short := strings.TrimSpace("switch "+name) + " --help -h"; !f[short] && bytes.HasSuffix(p.run(append(command, "-h")...), []byte(help)) {
		f.add(short)
	}
	if !strings.Contains(help, " [command]\n") {
		return
	}
	for _, sub := range commandLine.FindAllStringSubmatch(help, -1) {
		f.add("command", strings.TrimSpace(name+" "+sub[1]))
		f.addCommands(p, append(command[:len(command):len(command)], sub[1])...)
	}
}

// session is run in order; a program skips the commands that it does not have. The lines
// are a part of the recorded facts, so they can be added to but not changed.
const session = `import db files --json
put db other.txt docs/other.txt --json
mv db docs/note.txt note.txt
patch db note.txt {"color":"red"}
rm db docs/other.txt
ls db --json
stat db note.txt docs --json
tree db --json
find db --json
du db --json
log db --json
log db note.txt --json
diff db 0 4 --json
diff db 4 8 --json
info db --json
check db --json
export db out --json
export db files --json
version --json
cat db missing
cat missing.db note.txt
ls db --no-such-flag
ls
untar db unpacked --json
tag db first
tag db --json
salvage db salvaged.db --json
forget salvaged.db --keep-last 1 --json
compact salvaged.db --json
push db file:bucket --json
clone file:bucket clone.db --json
pull clone.db --json
fsck file:bucket --json
gc file:bucket --json
create encrypted.db --encrypt --new-passphrase-file other.txt
key list encrypted.db --passphrase-file other.txt --json
user add accounts ada
store ls ./files --json
mirror warm --upstream ./files --dir mirror
mirror status --upstream ./files --dir mirror --json
slatedb manifest ./slatedb/a-small/db --json
slatedb compactions ./slatedb/a-small/db --json
slatedb du ./slatedb/a-small/db --json
slatedb ssts ./slatedb/c-clone --root clone --json
slatedb checkpoints ./slatedb/c-clone/parent --json
slatedb diff ./slatedb/b-checkpoints/db 1 16 --json`

// addOutputs adds the exit code of each line of the session, and the members that it prints.
func (f facts) addOutputs(p program) {
	p.write("files/docs/note.txt", "a note")
	p.write("files/docs/other.txt", "in the way of an export")
	p.write("other.txt", "another file, and a passphrase")
	must(p.t, os.CopyFS(filepath.Join(p.dir, "slatedb"), os.DirFS("../../../slatedb/testdata")))
	for line := range strings.SplitSeq(session, "\n") {
		args := strings.Fields(line)
		if !f["command "+args[0]] {
			continue
		}
		var input []byte
		switch args[0] {
		case "untar":
			input = p.run("tar", "db")
		case "user":
			input = []byte(password + "\n")
		}
		stdout, code, _ := p.try(input, args...)
		f.add("exit", line+":", fmt.Sprint(code))
		if strings.HasSuffix(line, "--json") {
			f.addJSON(p.t, line+":", stdout)
		}
	}
}

// addJSON adds the members of a sequence of documents, with their types.
func (f facts) addJSON(t *testing.T, of string, text []byte) {
	t.Helper()
	for decoder := json.NewDecoder(bytes.NewReader(text)); ; {
		var document any
		err := decoder.Decode(&document)
		if err == io.EOF {
			return
		}
		must(t, err)
		f.addMembers(of, "", document)
	}
}

func (f facts) addMembers(of, path string, value any) {
	switch value := value.(type) {
	case map[string]any:
		for name, member := range value {
			f.addMembers(of, path+"."+name, member)
		}
	case []any:
		for _, item := range value {
			f.addMembers(of, path+"[]", item)
		}
	case string:
		f.add("member", of, path, "string")
	case float64:
		f.add("member", of, path, "number")
	case bool:
		f.add("member", of, path, "boolean")
	}
}
