package faults

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/testing/access"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

// killedPayload is the payload of the nth file of a worker in a round.
func killedPayload(name string) []byte {
	sum := digestOf([]byte(name))
	size := []int{0, 1, 100, 5000, 300 << 10, 1500 << 10}[int(sum[0])%6]
	data := make([]byte, size)
	_, _ = rand.NewChaCha8(sum).Read(data) // it never fails
	if sum[1]%2 == 0 {                     // half of them are compressible
		copy(data[size/2:], data)
	}
	return data
}

// TestKilledProcess is the process that gets killed: it uploads and commits until then,
// printing what was acknowledged.
func TestKilledProcess(t *testing.T) {
	path := kit.ChildArgs(t)[0]
	db, err := stardust.Open(path, &newSession(path).options)
	if err != nil {
		t.Fatal(err)
	}
	var out sync.Mutex
	var work sync.WaitGroup
	for worker := range 4 {
		work.Go(func() {
			for n := 0; ; n++ {
				name := fmt.Sprintf("%d-%d-%d", os.Getpid(), worker, n)
				if err := putFile(db, name, killedPayload(name)); err != nil {
					t.Error(err)
					return
				}
				out.Lock()
				fmt.Println("acknowledged", name)
				out.Unlock()
			}
		})
	}
	work.Wait()
}

func putFile(db *stardust.DB, name string, data []byte) error {
	published, err := store(db, data)
	if err != nil {
		return err
	}
	nodes, err := stardust.Parse(fmt.Appendf(nil, `[{name %q digest {#sha256 %q}}]`, name, published.Digest), stardust.DUST)
	if err != nil {
		return err
	}
	_, err = db.Objects().Create(nodes)
	return err
}

// TestKilledProcessLosesNothingAcknowledged repeatedly kills a process during uploads
// and commits to one file. Each time the file must open, check clean, and hold
// everything the process acknowledged.
func TestKilledProcessLosesNothingAcknowledged(t *testing.T) {
	need.AlsoEncrypted(t)
	rounds := 6
	if longTests() {
		rounds = 200
	}
	path := filepath.Join(need.FastDir(t), "db")
	random := rand.New(rand.NewPCG(3, 4))
	var acknowledged []string
	for round := range rounds {
		names := killOne(t, path, 1+random.IntN(40))
		acknowledged = append(acknowledged, names...)
		if err := verifyKilled(path, acknowledged); err != nil {
			t.Fatalf("round %d, after %d acknowledged files: %v", round, len(acknowledged), err)
		}
	}
	t.Logf("%d rounds, %d files acknowledged", rounds, len(acknowledged))
}

// killOne starts a process on the file and kills it once it has acknowledged n
// files. It returns the names of all that it acknowledged.
func killOne(t *testing.T, path string, n int) (names []string) {
	t.Helper()
	command := kit.Child(t, "TestKilledProcess", path)
	command.Stderr = t.Output() // has the stacks, if it hangs
	out, err := command.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := command.Start(); err != nil {
		t.Fatal(err)
	}
	killed := false
	var other []string
	for lines := bufio.NewScanner(out); lines.Scan(); {
		name, ok := strings.CutPrefix(lines.Text(), "acknowledged ")
		if !ok {
			other = append(other, lines.Text())
			continue
		}
		if names = append(names, name); len(names) == n {
			killed = true
			if err := command.Process.Kill(); err != nil {
				t.Fatal(err)
			}
		}
	}
	err = command.Wait()
	if !killed {
		t.Fatalf("the process ended by itself after %d files: %v: %q", len(names), err, other)
	}
	return names
}

// verifyKilled opens what a killed process left.
func verifyKilled(path string, acknowledged []string) error {
	s := newSession(path)
	if err := s.open(); err != nil {
		return err
	}
	defer s.close()
	if err := checkClean(s.db); err != nil {
		return err
	}
	found := make(map[string]stardust.Digest)
	for record, err := range s.db.Tree().Children(0) {
		if err != nil {
			return err
		}
		found[record.Name] = record.Digest
	}
	for _, name := range acknowledged {
		if _, ok := found[name]; !ok {
			return fmt.Errorf("file %s was acknowledged and is gone", name)
		}
	}
	for name, digest := range found { // unacknowledged files must be intact too
		if strings.Count(name, "-") != 2 || digest != digestOf(killedPayload(name)) {
			return fmt.Errorf("file %s: another payload", strconv.Quote(name))
		}
		if got, err := load(s.db, digest); err != nil || !bytes.Equal(got, killedPayload(name)) {
			return fmt.Errorf("file %s: %d bytes, %w", name, len(got), err)
		}
	}
	if err := s.close(); err != nil {
		return err
	}
	return alone(path)
}

// withManyChunks returns a closed database with more chunks than an open reads, and 1 MiB of free
// space before them. Only its history has files.
func withManyChunks(t *testing.T) *session {
	t.Helper()
	s := newSession(filepath.Join(need.FastDir(t), "db"))
	kit.Must(t, s.open())
	_, err := store(s.db, noise.Bytes(1, 1<<20))
	kit.Must(t, err)
	batch := s.db.Tree().NewBatch(nil)
	for i := range 2300 {
		kit.Must(t, batch.WriteFile(fmt.Sprint("many/", i), fmt.Append(nil, i), &stardust.PutOptions{Parents: true}))
	}
	_, err = batch.Commit()
	kit.Must(t, err)
	_, err = s.db.Forget(context.Background(), &stardust.ForgetOptions{Unnamed: true})
	kit.Must(t, err)
	_, err = s.db.Tree().DeleteAll([]string{"many"}, &stardust.DeleteOptions{Recursive: true})
	kit.Must(t, err)
	kit.Must(t, s.close())
	return s
}

// asIfKilled copies what a kill would leave of an open database.
func asIfKilled(t *testing.T, s *session) *session {
	t.Helper()
	left := newSession(filepath.Join(need.FastDir(t), "db"))
	kit.Must(t, copyFile(s.path, left.path))
	kit.Must(t, copyFile(s.path+"-wal", left.path+"-wal"))
	t.Cleanup(func() { _ = left.close() })
	return left
}

func lengthOf(t *testing.T, path string) int64 {
	t.Helper()
	info, err := os.Stat(path)
	kit.Must(t, err)
	return info.Size()
}

// TestKillsAmongManyChunksLoseNothingAcknowledged has each process go on from what the last one left,
// without the free space that a clean close or a scan would tell it.
func TestKillsAmongManyChunksLoseNothingAcknowledged(t *testing.T) {
	need.AlsoEncrypted(t)
	rounds := 5
	if longTests() {
		rounds = 100
	}
	path := withManyChunks(t).path
	random := rand.New(rand.NewPCG(5, 6))
	var acknowledged []string
	for range rounds {
		acknowledged = append(acknowledged, killOne(t, path, 1+random.IntN(30))...)
	}
	kit.Must(t, verifyKilled(path, acknowledged))
}

func TestAnOpenAfterAKillLeavesTheFreeSpaceForLater(t *testing.T) {
	need.AlsoEncrypted(t)
	s := withManyChunks(t)
	kit.Must(t, s.open())
	defer s.close()
	kept := noise.Bytes(2, 20_000) // too large to be carried by a fast commit
	_, err := s.db.Tree().WriteFile("kept", kept, nil)
	kit.Must(t, err)
	named := lengthOf(t, s.path)

	t.Run("a short tail stays", func(t *testing.T) {
		left := asIfKilled(t, s)
		const length = 100_000 // of an upload that was under way
		kit.Must(t, os.Truncate(left.path, named+length))
		kit.Must(t, left.open())
		_, err := left.db.Tree().WriteFile("next", noise.Bytes(3, 5000), nil)
		kit.Must(t, err)
		grown := lengthOf(t, left.path) - named
		if grown <= length {
			t.Errorf("%d bytes follow the last record: the open has looked for free space", grown)
		}
		free := access.Engine(left.db).Heap.FreeBytes()
		if free < 1<<20+length {
			t.Errorf("%d bytes are found free later", free)
		}
		_, err = left.db.Tree().WriteFile("large", noise.Bytes(4, 5<<20), nil)
		kit.Must(t, err)
		got, err := left.db.Tree().ReadFile("kept")
		if err != nil || !bytes.Equal(got, kept) {
			t.Errorf("the last file before the kill: %d bytes, %v", len(got), err)
		}
		kit.Must(t, checkClean(left.db))
	})
	t.Run("a long tail is cut off", func(t *testing.T) {
		left := asIfKilled(t, s)
		kit.Must(t, os.Truncate(left.path, named+5<<20))
		kit.Must(t, left.open())
		length := lengthOf(t, left.path)
		if length != named {
			t.Errorf("the file has %d bytes, its records end at %d", length, named)
		}
	})
	t.Run("a file that ends too early is refused", func(t *testing.T) {
		// The newest rows then name the free space at the beginning, and an older one the file's end.
		kit.Must(t, access.Engine(s.db).Heap.Learn())
		for i := range 100 { // without names, so that the tables need no new extent at the file's end
			_, err := store(s.db, []byte{0xff, byte(i)})
			kit.Must(t, err)
		}
		if lengthOf(t, s.path) != named {
			t.Fatal("the file has grown")
		}
		left := asIfKilled(t, s)
		kit.Must(t, os.Truncate(left.path, named-1))
		err := left.open()
		if !errors.Is(err, container.ErrTruncated) {
			t.Errorf("open: %v", err)
		}
	})
}
