package faults

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/ncruces/go-sqlite3"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/testing/access"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

// The processes of the crash sweep. Each obeys one line at a time, answers with one, and adds
// what it does to the disk to a journal that all of them share.

// content is what a path holds: so many bytes of noise. The zero value stands for no file.
type content struct {
	seed uint64
	size int
}

func (c content) bytes() []byte { return noise.Bytes(c.seed, c.size) }

// fileChange is what a write does to one path.
type fileChange struct {
	path          string
	before, after content
}

// sweepWrites are the commits of the sweep, by name. Each is refused if it is made twice.
var sweepWrites = map[string][]fileChange{
	"first":  {{path: "/first", after: content{10, 500}}},
	"second": {{path: "/second", after: content{18, 700}}},
	"small":  {{path: "/small", after: content{11, 2000}}},
	"large":  {{"/doc", content{1, 9000}, content{12, 1500 << 10}}},
	"batch":  {{path: "/a", after: content{13, 70_000}}, {path: "/b", after: content{14, 10}}, {path: "/old", before: content{2, 300}}},
	"next":   {{path: "/next", after: content{15, 20_000}}},
	"open":   {{path: "/g", after: content{16, 30_000}}, {path: "/h", after: content{17, 100}}},
}

// addWrite adds a write of the sweep to a batch.
func addWrite(tree stardust.Tree, b *stardust.Batch, name string) error {
	for _, change := range sweepWrites[name] {
		if change.after == (content{}) {
			_ = b.Delete(change.path, nil) // the batch keeps its error
			continue
		}
		_ = b.WriteFile(change.path, change.after.bytes(), onlyOnce(tree, change))
	}
	return b.Err()
}

// onlyOnce returns the condition under which a change cannot be repeated.
func onlyOnce(tree stardust.Tree, change fileChange) *stardust.PutOptions {
	if change.before == (content{}) {
		return &stardust.PutOptions{New: true}
	}
	_, record, _ := tree.ReadVersion(change.path) // the verdict finds a file that is missing
	return &stardust.PutOptions{ExpectedRevision: record.Revision}
}

// madeWrites returns the writes that a tree has. It fails if it has a part of one.
func madeWrites(db *stardust.DB) (names []string, err error) {
	for name, changes := range sweepWrites {
		made := 0
		for _, change := range changes {
			data, err := db.Tree().ReadFile(change.path)
			switch {
			case err != nil && !errors.Is(err, fs.ErrNotExist):
				return nil, err
			case len(data) == change.after.size && bytes.Equal(data, change.after.bytes()):
				made++
			case !bytes.Equal(data, change.before.bytes()):
				return nil, fmt.Errorf("%s has %d bytes that nobody wrote", change.path, len(data))
			}
		}
		if made == len(changes) {
			names = append(names, name)
		} else if made > 0 {
			return nil, fmt.Errorf("only a part of the write %q is there", name)
		}
	}
	_, err = db.AsOf(2) // the first revision
	if errors.Is(err, stardust.StatusNotFound) {
		return append(names, "forget"), nil
	}
	return names, err
}

// worker is one process of the sweep.
type worker struct {
	path      string
	encrypted bool
	db        *stardust.DB
	batch     *stardust.Batch
	form      string // of its transactions
	pinned    *stardust.Snapshot
	journal   *os.File

	mu sync.Mutex
	// The worker counts the moments at which it could die, and the operations that could fail.
	moments, operations int
	dieAt, failAt       int // zero means never
}

// moment ends the process if this is the one at which it must die.
func (w *worker) moment() {
	if w.operations < w.failAt {
		return // a worker that fails counts its moments from then on
	}
	w.moments++
	if w.moments == w.dieAt {
		self, _ := os.FindProcess(os.Getpid()) // it exists
		_ = self.Kill()
		select {}
	}
}

// hook has a moment before each operation. It has another after a flush and after a note of the head,
// since SQLite changes its index between those and the next operation.
func (w *worker) hook(op container.Op, do func() error) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.moment()
	w.operations++
	if w.operations == w.failAt && op.Kind == container.OpWrite {
		return syscall.ENOSPC
	}
	if w.operations == w.failAt {
		return syscall.EIO
	}
	if err := do(); err != nil {
		return err
	}
	if _, err := w.journal.Write(encodeOp(op)); err != nil {
		return err
	}
	const headNote = 2 * container.PageSize
	if op.Kind == container.OpSync || op.Kind == container.OpWrite && !op.WAL && op.Offset == headNote {
		w.moment()
	}
	return nil
}

// journalEntry precedes the data of an operation in the journal.
type journalEntry struct {
	Kind, Offset, Size, Length int64
	WAL                        bool
}

func encodeOp(op container.Op) []byte {
	data := bytes.Join(op.Data, nil)
	entry, _ := binary.Append(nil, binary.LittleEndian, journalEntry{int64(op.Kind), op.Offset, op.Size, int64(len(data)), op.WAL}) // its size is fixed
	return append(entry, data...)
}

func decodeOps(journal []byte) (ops []diskOp, err error) {
	for len(journal) > 0 {
		var e journalEntry
		n, err := binary.Decode(journal, binary.LittleEndian, &e)
		if err != nil {
			return nil, err
		}
		ops = append(ops, diskOp{container.OpKind(e.Kind), e.WAL, e.Offset, e.Size, journal[n:][:e.Length]})
		journal = journal[n+int(e.Length):]
	}
	return ops, nil
}

func sweepOptions(encrypted bool) *stardust.Options {
	o := withObjects()
	if encrypted {
		o.Encryption = &stardust.Encryption{Identities: []string{need.Identity}}
	}
	return o
}

// obey runs one line.
func (w *worker) obey(ctx context.Context, line string) (answer string, err error) {
	verb, argument, _ := strings.Cut(line, " ")
	switch verb {
	case "open":
		o := sweepOptions(w.encrypted)
		o.ReadOnly, o.Shared = argument == "reader", argument == "shared"
		access.SetHook(o, w.hook)
		w.db, err = stardust.Open(w.path, o)
	case "arm":
		w.mu.Lock()
		defer w.mu.Unlock()
		answer = fmt.Sprint(w.moments, w.operations)
		w.moments, w.operations = 0, 0
		_, err = fmt.Sscan(argument, &w.dieAt, &w.failAt)
	case "form":
		w.form = argument
	case "write":
		err = w.write(argument)
	case "begin":
		w.batch = w.db.Tree().NewBatch(nil)
		err = addWrite(w.db.Tree(), w.batch, argument)
	case "commit":
		_, err = w.batch.Commit()
	case "await": // a write that changes nothing, but needs a holder
		_, err = w.db.Tree().Mkdir("/dir", nil)
	case "checkpoint":
		err = w.checkpoint()
	case "forget":
		_, err = w.db.Forget(ctx, &stardust.ForgetOptions{KeepLast: 1})
	case "compact":
		_, err = w.db.Compact(ctx, nil)
	case "pin":
		err = w.pin(ctx)
	case "look":
		return w.look()
	case "close":
		err = w.db.Close()
	}
	return answer, err
}

func (w *worker) write(name string) error {
	tree := w.db.Tree()
	if changes := sweepWrites[name]; len(changes) == 1 {
		_, err := tree.Put(changes[0].path, bytes.NewReader(changes[0].after.bytes()), onlyOnce(tree, changes[0]))
		return err
	}
	transact := tree.Transact
	switch w.form {
	case "exclusive":
		transact = tree.Exclusively
	case "retrying":
		transact = tree.Atomically
	}
	tries := 0
	_, err := transact(func(b *stardust.Batch) error {
		tries++
		if w.form == "retrying" && tries == 1 { // so that the write is made in a turn
			_, _ = b.Stat("/rival")
			if _, err := tree.Mkdir("/rival", nil); err != nil {
				return err
			}
		}
		return addWrite(tree, b, name)
	})
	return err
}

// checkpoint is what SQLite does by itself when the log is long. The next commit begins a new log.
func (w *worker) checkpoint() error {
	conn, err := sqlite3.Open(access.Engine(w.db).Container.DSN())
	if err != nil {
		return err
	}
	err = conn.Exec(strings.Join(container.Pragmas(), ";") + "; PRAGMA wal_checkpoint(PASSIVE)")
	return errors.Join(err, conn.Close())
}

// pin keeps the latest revision, and stays in one of SQLite's read transactions.
func (w *worker) pin(ctx context.Context) (err error) {
	w.pinned, err = w.db.Snapshot()
	if err != nil {
		return err
	}
	inside := make(chan error, 1)
	go func() {
		inside <- access.Engine(w.db).Catalog.Read(ctx, catalog.Live, func(v *catalog.View) error {
			_, err := v.LastRevision()
			inside <- err
			<-ctx.Done()
			return nil
		})
	}()
	return <-inside
}

func (w *worker) look() (string, error) {
	if w.pinned != nil {
		old := sweepWrites["large"][0]
		data, err := w.pinned.Tree().ReadFile(old.path)
		if err != nil || !bytes.Equal(data, old.before.bytes()) {
			return "", errors.Join(errors.New("the snapshot has changed"), err)
		}
	}
	names, err := madeWrites(w.db)
	return strings.Join(names, " "), err
}

// TestSweepWorker is a process of the crash sweep.
func TestSweepWorker(t *testing.T) {
	args := kit.ChildArgs(t)
	path := args[0]
	journal, err := os.OpenFile(path+".journal", os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		t.Fatal(err)
	}
	w := &worker{path: path, encrypted: args[1] == "true", journal: journal}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		answer, err := w.obey(t.Context(), lines.Text())
		failure, _ := errors.AsType[*stardust.Error](err)
		switch {
		case err == nil:
			fmt.Printf("%s %q\n", answerOK, answer)
		case failure != nil && failure.Code == stardust.CodeUnknownOutcome:
			fmt.Printf("%s %q\n", answerUnknown, err)
		default:
			fmt.Printf("%s %q\n", answerFailed, err)
		}
	}
}

// What a worker may answer.
const (
	answerOK      = "ok"
	answerFailed  = "failed"
	answerUnknown = "unknown"
	answerDied    = "died" // it gave none
)

// process is a worker as the sweep sees it.
type process struct {
	command *exec.Cmd
	in      io.Writer
	out     *bufio.Reader
	stderr  bytes.Buffer
}

func startWorker(t *testing.T, path string, encrypted bool) *process {
	p := &process{command: kit.Child(t, "TestSweepWorker", path, fmt.Sprint(encrypted))}
	p.command.Stderr = &p.stderr
	in, noIn := p.command.StdinPipe()
	out, noOut := p.command.StdoutPipe()
	p.in, p.out = in, bufio.NewReader(out)
	if err := cmp.Or(noIn, noOut, p.command.Start()); err != nil {
		panic(err)
	}
	return p
}

// ask sends a line. If the worker dies instead of answering, ask returns once its locks are gone.
func (p *process) ask(line string) (answer, text string) {
	_, _ = fmt.Fprintln(p.in, line) // the answer shows whether it arrived
	reply, _ := p.out.ReadString('\n')
	if _, err := fmt.Sscanf(reply, "%s %q", &answer, &text); err == nil {
		return answer, text
	}
	p.kill()
	if crash := reply + p.stderr.String(); crash != "" {
		return answerFailed, "the worker crashed: " + crash
	}
	return answerDied, ""
}

func (p *process) kill() {
	_ = p.command.Process.Kill() // it may be dead already
	_ = p.command.Wait()
}
