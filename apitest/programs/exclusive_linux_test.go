package programs

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// talker is a child that answers lines.
type talker struct {
	*exec.Cmd
	in  io.Writer
	out *bufio.Scanner
}

// startTalker returns once the child has printed its first line.
func startTalker(t *testing.T, test, path string) *talker {
	cmd := child(t, test, path)
	in, noIn := cmd.StdinPipe()
	out, noOut := cmd.StdoutPipe()
	ok(t, cmp.Or(noIn, noOut, cmd.Start()))
	t.Cleanup(func() { _ = cmd.Wait() }) // the test's context kills it
	c := &talker{cmd, in, bufio.NewScanner(out)}
	c.hear()
	return c
}

func (c *talker) tell(line string) { _, _ = fmt.Fprintln(c.in, line) } // its answer shows a failure

func (c *talker) hear() string {
	c.out.Scan()
	return c.out.Text()
}

func TestChildTakesItsTurn(t *testing.T) {
	_, tree := openAt(t, childPath(t), &stardust.Options{Shared: true})
	_, err := tree.Exclusively(func(b *stardust.Batch) error {
		ok(t, increment(b))
		fmt.Println("has the turn")
		bufio.NewScanner(os.Stdin).Scan()
		return nil
	})
	fmt.Println(codeOf(err))
}

func TestAKilledOwnerFreesItsTurn(t *testing.T) {
	for _, ownerHolds := range []bool{false, true} {
		path := newPath(t)
		db, tree := openAt(t, path, &stardust.Options{Shared: true})
		write(t, tree, "count", "0")
		if ownerHolds {
			ok(t, db.Close())
		}
		owner := startTalker(t, "TestChildTakesItsTurn", path)
		_, tree = openAt(t, path, &stardust.Options{Shared: true})
		waiting := make(chan error)
		go func() { waiting <- errorOf(tree.Exclusively(increment)) }()
		ok(t, cmp.Or(owner.Process.Kill(), <-waiting))
		wantContent(t, tree, "count", "1")
	}
}

// TestChildHoldsTheFile does so until it is killed.
func TestChildHoldsTheFile(t *testing.T) {
	openAt(t, childPath(t), &stardust.Options{Shared: true})
	fmt.Println("open")
	bufio.NewScanner(os.Stdin).Scan()
}

// wantTurnOf waits until a write names a process as the owner of the turn.
func wantTurnOf(t *testing.T, tree stardust.Tree, process int) {
	t.Helper()
	kit.Eventually(t, "an error that names the owner", func() bool {
		_, err := briefly(t, tree).WriteFile("count", []byte("100"), nil)
		if err == nil {
			t.Fatal("a write has passed an exclusive batch")
		}
		return strings.Contains(err.Error(), fmt.Sprintf("process %d has had its turn for", process))
	})
}

func TestATurnOutlivesAHolderFromWhichItsOwnerTakesOver(t *testing.T) {
	path := newPath(t)
	holder := startTalker(t, "TestChildHoldsTheFile", path)
	_, tree := openAt(t, path, &stardust.Options{Shared: true})
	write(t, tree, "count", "0")
	b := tree.NewBatch(exclusive)
	ok(t, increment(b))
	waiting := make(chan error)
	go func() { waiting <- errorOf(tree.Exclusively(increment)) }()
	ok(t, holder.Process.Kill())
	_ = holder.Wait() // it was killed
	wantTurnOf(t, tree, os.Getpid())
	ok(t, errorOf(b.Commit()), <-waiting)
	wantContent(t, tree, "count", "2")
}

func TestAnInheritedTurnEndsWithItsOwner(t *testing.T) {
	for fate, count := range map[string]string{"commits": "2", "is killed": "1", "stays stopped": "1"} {
		t.Run(fate, func(t *testing.T) {
			t.Parallel() // it mostly waits
			path := newPath(t)
			holder := startTalker(t, "TestChildHoldsTheFile", path)
			db, tree := openAt(t, path, &stardust.Options{Shared: true})
			write(t, tree, "count", "0")
			owner := startTalker(t, "TestChildTakesItsTurn", path)
			suspend(t, owner.Process)
			ok(t, holder.Process.Kill())
			kit.Eventually(t, "the takeover", func() bool { return !(*core.DB)(db).IsGuest() })
			wantCode(t, errorOf(briefly(t, tree).Mkdir("d", nil)), "canceled")
			switch fate {
			case "commits":
				ok(t, owner.Process.Signal(syscall.SIGCONT))
				wantTurnOf(t, tree, owner.Process.Pid)
				owner.tell("commit")
			case "is killed":
				ok(t, owner.Process.Kill())
			}
			ok(t, errorOf(tree.Exclusively(increment)))
			wantContent(t, tree, "count", count)
		})
	}
}

func TestOnlyAnIdleGuestLosesItsTurn(t *testing.T) {
	need.NoRace(t)
	t.Parallel() // it only waits
	var batches [2]*stardust.Batch
	var others [2]errgroup.Group
	for i := range batches {
		tree := openGuest(t).Tree()
		write(t, tree, "count", "0")
		batches[i] = tree.NewBatch(exclusive)
		ok(t, increment(batches[i]))
		others[i].Go(func() error { return errorOf(tree.Exclusively(increment)) })
	}
	ctx, stop := context.WithCancel(t.Context())
	go func() { _ = kit.Poll(ctx, func() bool { return errorOf(batches[0].Stat("count")) != nil }) }()
	wantCode(t, others[0].Wait(), stardust.CodeWritesHeld)
	stop()
	ok(t, errorOf(batches[0].Commit()), others[1].Wait())
	wantCode(t, errorOf(batches[1].Commit()), stardust.CodeStaleRevision)
}

func TestOnlyAStoppedOwnerLosesItsTurn(t *testing.T) {
	need.NoRace(t)
	t.Parallel() // it only waits
	var owners [2]*talker
	var trees [2]stardust.Tree
	for i := range owners {
		path := newPath(t)
		_, trees[i] = openAt(t, path, &stardust.Options{Shared: true})
		write(t, trees[i], "count", "0")
		owners[i] = startTalker(t, "TestChildTakesItsTurn", path)
	}
	running, stopped := owners[0], owners[1]
	waiting := make(chan error)
	go func() { waiting <- errorOf(trees[0].Exclusively(increment)) }()
	suspend(t, stopped.Process)
	ok(t, errorOf(trees[1].Exclusively(increment)))
	ok(t, stopped.Process.Signal(syscall.SIGCONT))
	for owner, want := range map[*talker]string{running: codeOf(nil), stopped: stardust.CodeStaleRevision} {
		owner.tell("commit")
		if got := owner.hear(); got != want {
			t.Errorf("a commit says %s, want %s", got, want)
		}
	}
	ok(t, <-waiting)
	wantContent(t, trees[0], "count", "2")
	wantContent(t, trees[1], "count", "1")
}

const counters, countedTo = 16, 16 * 40

// TestChildCountsInTurn counts up, by the form that it is told, until the count is reached. It prints its commits and tries.
func TestChildCountsInTurn(t *testing.T) {
	_, tree := openAt(t, childPath(t), &stardust.Options{Shared: true})
	fmt.Println("open")
	form := bufio.NewScanner(os.Stdin)
	form.Scan()
	transact := tree.Atomically
	if form.Text() == "exclusive" {
		transact = tree.Exclusively
	}
	commits, tries := 0, 0
	for count := 0; count < countedTo; commits++ {
		ok(t, errorOf(transact(func(b *stardust.Batch) error {
			tries++
			text, err := b.ReadFile("count")
			count, _ = strconv.Atoi(string(text))
			return cmp.Or(err, b.WriteFile("count", fmt.Append(nil, count+1), nil))
		})))
	}
	fmt.Println(commits, tries)
	form.Scan() // a holder stays for the others
}

func TestSixteenProcessesShareOneCounterFairly(t *testing.T) {
	need.NoRace(t)
	for form, triesForEach := range map[string]int{"exclusive": 1, "retrying": 2} {
		path := newPath(t)
		var all []*talker
		for range counters {
			all = append(all, startTalker(t, "TestChildCountsInTurn", path))
		}
		_, tree := openAt(t, path, &stardust.Options{Shared: true})
		write(t, tree, "count", "0")
		start := tree.NewBatch(exclusive)
		for _, c := range all {
			c.tell(form)
		}
		ok(t, start.Close())
		total := 0
		for i, c := range all {
			var commits, tries int
			line := c.hear()
			_, err := fmt.Sscan(line, &commits, &tries)
			if err != nil || commits < countedTo/counters/2 || tries > triesForEach*commits {
				t.Errorf("%s: process %d says %q of its commits and tries", form, i, line)
			}
			total += commits
		}
		wantContent(t, tree, "count", strconv.Itoa(total))
	}
}
