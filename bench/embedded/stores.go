package main

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"io"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/cockroachdb/pebble/v2"
	"go.etcd.io/bbolt"

	"github.com/stardustdb/stardust"
)

// object is a file of the benchmark.
type object struct {
	path   string
	data   []byte
	digest stardust.Digest
}

// store keeps objects. Its methods may be called concurrently, and panic at an error.
type store interface {
	// put stores objects durably, in one transaction if the store has those.
	put(objects ...*object)
	// read returns a copy of an object's bytes.
	read(o *object) []byte
	size(o *object) int64
	Close() error
}

// role is what a process opens a store as.
type role int

const (
	soleWriter role = iota
	reader
	oneOfSeveral // writers
)

// kind opens one kind of store in a directory.
type kind struct {
	name string
	open func(dir string, as role) store
	// alone says that no other process can read beside the writer.
	alone bool
}

func kinds() []kind {
	return []kind{
		{"Stardust", oursWith(stardust.Options{}), false},
		{"options", oursWith(stardust.Options{ChecksumReads: true}), false},
		{"encrypted", oursWith(stardust.Options{Encryption: &stardust.Encryption{Passphrase: "benchmark"}}), false},
		{"SQLite", openSQLite, false},
		{"versioned", openVersioned, false},
		{"directory", func(dir string, _ role) store { return directory(dir) }, false},
		{"bbolt", openBolt, true},
		{"Pebble", openPebble, true},
		{"limit", openLimit, true},
	}
}

type ours struct {
	*stardust.DB
	tree stardust.Tree
}

func oursWith(options stardust.Options) func(dir string, as role) store {
	return func(dir string, as role) store {
		options.ReadOnly, options.Shared = as == reader, as == oneOfSeveral
		db, tree, err := stardust.OpenTree(filepath.Join(dir, "db"), &options)
		check(err)
		return ours{db, tree}
	}
}

func (s ours) put(objects ...*object) {
	options := &stardust.PutOptions{Parents: true}
	if len(objects) == 1 {
		must(s.tree.WriteFile(objects[0].path, objects[0].data, options))
		return
	}
	batch := s.tree.NewBatch(nil)
	for _, o := range objects {
		check(batch.WriteFile(o.path, o.data, options))
	}
	must(batch.Commit())
}

func (s ours) read(o *object) []byte { return must(s.tree.ReadFile(o.path)) }
func (s ours) size(o *object) int64  { return must(s.tree.Stat(o.path)).Size() }

// readByDigest is the specification's Open. The other stores read by their only key.
func readByDigest(s store, o *object) []byte {
	db, isOurs := s.(ours)
	if !isOurs {
		return s.read(o)
	}
	stream := must(db.tree.Open(o.digest))
	defer stream.Close()
	data := make([]byte, stream.Size())
	must(io.ReadFull(stream, data))
	return data
}

// directory replaces a file by a rename, and syncs the file and its directory. It has no transactions.
type directory string

func (d directory) put(objects ...*object) {
	parents := make(map[string]bool)
	for _, o := range objects {
		name := d.write(o, ".new")
		syncPath(name + ".new")
		check(os.Rename(name+".new", name))
		parents[filepath.Dir(name)] = true
	}
	for parent := range parents {
		syncPath(parent)
	}
}

// write writes an object without syncing it, and returns its name without the suffix.
func (d directory) write(o *object, suffix string) string {
	name := string(d) + o.path
	check(os.MkdirAll(filepath.Dir(name), 0o700))
	check(os.WriteFile(name+suffix, o.data, 0o600))
	return name
}

func syncPath(name string) {
	file := must(os.Open(name))
	check(errors.Join(file.Sync(), file.Close()))
}

func (d directory) read(o *object) []byte { return must(os.ReadFile(string(d) + o.path)) }
func (d directory) size(o *object) int64  { return must(os.Stat(string(d) + o.path)).Size() }
func (d directory) Close() error          { return nil }

type bolt struct{ *bbolt.DB }

const boltBucket = "files"

func openBolt(dir string, _ role) store {
	db := must(bbolt.Open(filepath.Join(dir, "db"), 0o600, &bbolt.Options{InitialMmapSize: 1 << 30}))
	db.MaxBatchSize = 1 // raised for several callers
	return bolt{db}
}

func (b bolt) put(objects ...*object) {
	commit := b.Update
	if b.MaxBatchSize > 1 {
		commit = b.Batch
	}
	check(commit(func(tx *bbolt.Tx) error {
		bucket := must(tx.CreateBucketIfNotExists([]byte(boltBucket)))
		for _, o := range objects {
			check(bucket.Put([]byte(o.path), o.data))
		}
		return nil
	}))
}

func (b bolt) view(o *object, use func([]byte)) {
	check(b.View(func(tx *bbolt.Tx) error {
		use(tx.Bucket([]byte(boltBucket)).Get([]byte(o.path)))
		return nil
	}))
}

func (b bolt) read(o *object) (data []byte) {
	b.view(o, func(value []byte) { data = bytes.Clone(value) })
	return data
}

func (b bolt) size(o *object) (size int64) {
	b.view(o, func(value []byte) { size = int64(len(value)) })
	return size
}

type lsm struct{ *pebble.DB }

// quiet drops Pebble's notes about its logs.
type quiet struct{ pebble.Logger }

func (quiet) Infof(string, ...any) {}

func openPebble(dir string, _ role) store {
	return lsm{must(pebble.Open(dir, &pebble.Options{CacheSize: stardust.DefaultMemoryBudget, Logger: quiet{pebble.DefaultLogger}}))}
}

func (l lsm) put(objects ...*object) {
	batch := l.NewBatch()
	for _, o := range objects {
		check(batch.Set([]byte(o.path), o.data, nil))
	}
	check(errors.Join(batch.Commit(pebble.Sync), batch.Close()))
}

func (l lsm) read(o *object) []byte {
	value, held, err := l.Get([]byte(o.path))
	check(err)
	defer held.Close()
	return bytes.Clone(value)
}

func (l lsm) size(o *object) int64 {
	value, held, err := l.Get([]byte(o.path))
	check(err)
	defer held.Close()
	return int64(len(value))
}

// limit does the least that a verified store can on one core: SHA-256 and one pread, or one pwrite and
// one fdatasync. Its index is only in memory.
type limit struct {
	*os.File
	end     atomic.Int64
	offsets sync.Map // by path
}

func openLimit(dir string, _ role) store {
	return &limit{File: must(os.Create(filepath.Join(dir, "db")))}
}

func (l *limit) put(objects ...*object) {
	for _, o := range objects {
		verify(o, o.data)
		at := l.end.Add(int64(len(o.data))) - int64(len(o.data))
		must(l.WriteAt(o.data, at))
		l.offsets.Store(o.path, at)
	}
	check(syscall.Fdatasync(int(l.Fd())))
}

func (l *limit) read(o *object) []byte {
	at, _ := l.offsets.Load(o.path)
	data := make([]byte, len(o.data))
	must(l.ReadAt(data, at.(int64)))
	verify(o, data)
	return data
}

func (l *limit) size(o *object) int64 {
	l.offsets.Load(o.path)
	return int64(len(o.data))
}

func verify(o *object, data []byte) {
	if sha256.Sum256(data) != o.digest {
		panic(o.path + " has other bytes")
	}
}
