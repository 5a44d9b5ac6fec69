package programs

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"math/rand/v2"
	"os"
	"os/exec"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/plant"
)

// slots is the model: the content of the files /0 to /3. An empty one is absent.
type slots [4]string

// fileAccess is one step of a transaction. A read has what it found.
type fileAccess struct {
	Verb    string // read, list, write or delete
	Slot    int
	Content string
	Names   string // of a list
}

// attempt is a transaction as its caller knows it.
type attempt struct {
	Steps   []fileAccess
	Unknown bool // its process was killed in the commit
}

func (s slots) names() (names string) {
	for i, content := range s {
		if content != "" {
			names += fmt.Sprint(i)
		}
	}
	return names
}

// after returns the state after a transaction, and whether that has read what it would have read here.
func (s slots) after(steps []fileAccess) (slots, bool) {
	for _, step := range steps {
		switch {
		case step.Verb == "read" && s[step.Slot] != step.Content, step.Verb == "list" && s.names() != step.Names:
			return s, false
		case step.Verb == "write", step.Verb == "delete":
			s[step.Slot] = step.Content
		}
	}
	return s, true
}

// serial is the model of transactions that run one after the other.
func serial() porcupine.Model {
	return porcupine.Model{
		Init: func() any { return slots{} },
		Step: func(state, input, _ any) (bool, any) {
			a := input.(attempt)
			next, fits := state.(slots).after(a.Steps)
			if !fits {
				return a.Unknown, state
			}
			return true, next
		},
	}
}

// perform makes a step in a batch, and notes what it has read.
func (step *fileAccess) perform(b *stardust.Batch) error {
	path := fmt.Sprint("/", step.Slot)
	switch step.Verb {
	case "write":
		return b.WriteFile(path, []byte(step.Content), nil)
	case "delete":
		return b.Delete(path, &stardust.DeleteOptions{IfExists: true})
	case "list":
		children, err := b.ReadDir("/")
		for _, child := range children {
			step.Names += child.Name()
		}
		return err
	}
	data, err := b.ReadFile(path)
	step.Content = string(data)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// TestChildTransacts runs a random transaction for each seed that it is sent. It prints the steps before the
// commit, and the outcome afterwards.
func TestChildTransacts(t *testing.T) {
	_, tree := openAt(t, childPath(t), &stardust.Options{Shared: true, LockTimeout: time.Minute})
	for seeds := bufio.NewScanner(os.Stdin); seeds.Scan(); {
		var seed uint64
		ok(t, errorOf(fmt.Sscan(seeds.Text(), &seed)))
		r := rand.New(rand.NewPCG(seed, 0))
		steps := make([]fileAccess, 2+r.IntN(3))
		transact := []func(func(*stardust.Batch) error) (stardust.BatchResult, error){tree.Transact, tree.Exclusively}[r.IntN(2)]
		_, err := transact(func(b *stardust.Batch) error {
			for i := range steps {
				steps[i] = fileAccess{Verb: []string{"read", "list", "write", "delete"}[r.IntN(4)], Slot: r.IntN(len(slots{}))}
				if steps[i].Verb == "write" {
					steps[i].Content = fmt.Sprint(seed, "-", i)
				}
				ok(t, steps[i].perform(b))
			}
			return json.NewEncoder(os.Stdout).Encode(steps)
		})
		fmt.Println(codeOf(err))
	}
}

// transactor is a running TestChildTransacts.
type transactor struct {
	cmd *exec.Cmd
	in  io.WriteCloser
	out *bufio.Scanner
}

func startTransactor(t *testing.T, path string) (*transactor, error) {
	cmd := child(t, "TestChildTransacts", path)
	in, noIn := cmd.StdinPipe()
	out, noOut := cmd.StdoutPipe()
	return &transactor{cmd, in, bufio.NewScanner(out)}, cmp.Or(noIn, noOut, cmd.Start())
}

func (w *transactor) kill() {
	_ = w.cmd.Process.Kill() // it may be dead
	_ = w.cmd.Wait()
}

// lastWords lets the process end, and returns its output from the line that was read last.
func (w *transactor) lastWords() string {
	_ = w.in.Close() // it may be dead
	words := w.out.Text()
	for w.out.Scan() {
		words += "\n" + w.out.Text()
	}
	return words
}

// run has the process make a transaction, and reports whether that may have been committed.
func (w *transactor) run(seed uint64, killed bool) (a attempt, counts bool, err error) {
	_, err = fmt.Fprintln(w.in, seed)
	w.out.Scan()
	if err := cmp.Or(err, json.Unmarshal(w.out.Bytes(), &a.Steps)); err != nil {
		return a, false, fmt.Errorf("%w; the process says:\n%s", err, w.lastWords())
	}
	if killed {
		for range seed % 2000 { // so that it dies at various points of its commit
			runtime.Gosched()
		}
		w.kill()
		return attempt{a.Steps, true}, true, nil
	}
	w.out.Scan()
	outcome := w.out.Text()
	if outcome != codeOf(nil) && outcome != stardust.CodeStaleRevision {
		err = fmt.Errorf("the commit says:\n%s", w.lastWords())
	}
	return a, outcome == codeOf(nil), err
}

// recording is the history of several processes.
type recording struct {
	path  string
	clock atomic.Int64

	mu         sync.Mutex
	operations []porcupine.Operation
}

// lifetime starts a process, has it make some transactions, and kills it in the last one.
func (h *recording) lifetime(t *testing.T, r *rand.Rand) error {
	w, err := startTransactor(t, h.path)
	if err != nil {
		return err
	}
	defer w.kill()
	for left := 20 + r.IntN(100); left >= 0; left-- {
		called := h.clock.Add(1)
		a, counts, err := w.run(r.Uint64(), left == 0)
		if err != nil {
			return err
		}
		returned := h.clock.Add(1)
		if a.Unknown { // it may take effect at any later time, or after all others
			returned = math.MaxInt64
		}
		if counts {
			h.mu.Lock()
			h.operations = append(h.operations, porcupine.Operation{Input: a, Call: called, Return: returned})
			h.mu.Unlock()
		}
	}
	return nil
}

// TestTransactionsOfKilledProcessesAreSerializable has four processes read, list and write the same few files, and
// kills each of them twice. The transactions that succeeded must fit one order, which agrees with the clock.
func TestTransactionsOfKilledProcessesAreSerializable(t *testing.T) {
	need.Long(t)
	need.NotOnWindows(t, "it needs guests")
	for seed := range need.Seeds(t, 4, 200) {
		h := &recording{path: newPath(t)}
		var workers sync.WaitGroup
		failures := make([]error, 4)
		for i := range failures {
			r := rand.New(rand.NewPCG(seed, uint64(i)))
			workers.Go(func() { failures[i] = cmp.Or(h.lifetime(t, r), h.lifetime(t, r)) })
		}
		workers.Wait()
		ok(t, errors.Join(failures...))
		if len(h.operations) < 50 || !porcupine.CheckOperations(serial(), h.operations) {
			t.Fatalf("seed %d: no serial order fits the %d transactions", seed, len(h.operations))
		}
		db, _ := openAt(t, h.path, nil)
		wantSound(t, db)
		ok(t, db.Close())
	}
}

func TestPlantedAnomaliesAreCaught(t *testing.T) {
	need.Long(t)
	const file, right = "../../internal/db/commit/read.go", "seen == e.Seen"
	for name, bug := range map[string]plant.Bug{
		"a write skew": {File: file, Right: right, Wrong: right + " || e.Verb == Stat"},
		"a phantom":    {File: file, Right: right, Wrong: right + " || e.Verb == List"},
	} {
		t.Run(name, func(t *testing.T) { bug.Check(t, "TestTransactionsOfKilledProcessesAreSerializable") })
	}
}
