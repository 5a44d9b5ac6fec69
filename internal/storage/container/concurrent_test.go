package container

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/need"
)

// Readers run while a writer commits, checkpoints and adds extents; some use their own
// Container, as another process would. Each snapshot is intact: a first page that is
// being written does not count as damage.
func TestReadersMeetCheckpoints(t *testing.T) {
	path := filepath.Join(t.TempDir(), "db")
	table(t, path)
	writer := openTest(t, path, Options{Hook: func(op Op, do func() error) error {
		if op.Kind == OpSync {
			return nil
		}
		return do()
	}})
	outside := openTest(t, path, Options{ReadOnly: true})
	conn := connect(t, writer)
	run(t, conn, `PRAGMA wal_autocheckpoint = 10`)
	done := make(chan struct{})
	var wg sync.WaitGroup
	stop := sync.OnceFunc(func() { close(done); wg.Wait() })
	defer stop()
	for _, c := range []*Container{writer, outside, outside} {
		wg.Go(func() {
			for i := 0; ; i++ {
				select {
				case <-done:
					return
				default:
				}
				if err := readOnce(c); err != nil {
					t.Errorf("read-only %v, round %d: %v", c.ReadOnly(), i, err)
					return
				}
			}
		})
	}
	for range 120 {
		run(t, conn, `INSERT INTO t (b) SELECT randomblob(3000) FROM generate_series(1, 5)`)
	}
	stop()
	if err := conn.Close(); err != nil {
		t.Error(err)
	}
}

// readOnce opens a connection, since that is when the first page is read without a
// lock, and inspects a snapshot.
func readOnce(c *Container) (err error) {
	conn, err := dial(c)
	if err != nil {
		return fmt.Errorf("connect: %w", err)
	}
	defer func() { err = errors.Join(err, conn.Close()) }()
	got, err := queryText(conn, `SELECT (count(*) % 5) + abs(count(*) - coalesce(sum(length(b) = 3000), 0)) FROM t`)
	if err == nil && got != "0" {
		err = fmt.Errorf("a torn snapshot: %s", got)
	}
	return err
}

// No lock keeps an opener's first look at a path apart from the process that creates the file.
func TestAFileThatAppearsIsNoDanglingLink(t *testing.T) {
	dir := need.FastDir(t)
	for round := range 300 {
		path := filepath.Join(dir, fmt.Sprint(round))
		made := make(chan error, 1)
		go func() { made <- os.WriteFile(path, nil, 0o600) }()
		for len(made) == 0 {
			_, err := resolvePath(path)
			if err != nil {
				t.Fatalf("round %d: %v", round, err)
			}
		}
		err := <-made
		if err != nil {
			t.Fatal(err)
		}
	}
}

// Nor does one keep a writer from growing the file between an opener's looks at its length and at its superblock.
func TestAFileThatGrowsIsNotTruncated(t *testing.T) {
	path := filepath.Join(need.FastDir(t), "db")
	table(t, path)
	conn := connect(t, openTest(t, path, Options{}))
	defer conn.Close()
	reader := openTest(t, path, Options{ReadOnly: true})
	before := reader.superblock.tail
	grow := sync.OnceFunc(func() { run(t, conn, `INSERT INTO t (b) VALUES (zeroblob(1000000)); PRAGMA wal_checkpoint`) })
	_, size, err := reader.loadSuperblockWith(func(p []byte, off int64) (int, error) {
		grow()
		return reader.disk.readAt(p, off)
	})
	if err != nil || reader.superblock.tail <= before || size < reader.superblock.tail {
		t.Fatalf("it has %d bytes and promises %d, after %d: %v", size, reader.superblock.tail, before, err)
	}
}
