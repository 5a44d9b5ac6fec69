package main

import (
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

// dataset is what a store holds while some cases are measured.
type dataset struct {
	name        string
	count, size int
	text        bool
	cases       []benchmark
}

// benchmark returns the wall time of one operation, or zero if the store does not have it.
type benchmark struct {
	name    string
	measure func(*subject) time.Duration
	goal    float64 // ours, divided by the peer's; zero for none
	peer    string
}

func datasets() []dataset {
	const s = "SQLite"
	first := benchmark{"read, the first time", firstRead, 0, s}
	return []dataset{
		{"1 KB", 10_000, 1000, false, []benchmark{
			{"read, the first time", firstRead, 1.3, s},
			{"read again", read, 0.6, s},
			{"read by digest, the first time", digestRead, 2, s},
			{"read again beside a writer", besideWriter((*subject).readAgain), 1, s},
			{"read again in another process", readElsewhere, 0, s},
			{"read again in another process, beside a writer", besideWriter(readElsewhere), 0.6, s},
			{"stat", stat, 0.3, s},
			{"open, read and close", openReadAndClose, 0, s},
			{"put", put(400, 1, 1), 3, s},
			{"overwrite", overwrite, 0, s},
			{"put, 16 callers", put(960, 16, 1), 0.5, s},
			{"put, 32 callers", put(workerPuts*workers, workerCallers*workers, 1), 0, s},
			{"put, 32 callers in four processes", inWorkers(workers, jobPut), 0, s},
			{"put, 1,000 together", put(1000, 1, 1000), 2.3, s},
			{"put from Python", fromPython(jobPut), 0, s},
			{"put from Python, 1,000 together", fromPython(jobTogether), 0, s},
			{"transaction", inWorkers(1, jobExclusive), 0, s},
			{"transaction in a guest", inWorkers(1, jobGuest), 0, s},
			{"transaction from Python", fromPython(jobExclusive), 0, s},
			{"transaction in a guest from Python", fromPython(jobGuest), 0, s},
			{"transactions in 16 processes, exclusively", inWorkers(16, jobExclusive), 0, s},
		}},
		{"1 KB of text", 10_000, 1000, true, []benchmark{first, {"read again", read, 0.6, s}, {"put", put(200, 1, 1), 0, s}}},
		{"1 KB among 100,000", 100_000, 1000, false, []benchmark{first, {"read again", read, 0, s}, {"put", put(200, 1, 1), 0, s}}},
		{"10 KB among 600 MB, beyond the caches", 60_000, 10_000, false, []benchmark{first, {"read again", readAtRandom, 0, s}}},
		{"100 KB", 500, 100_000, false, []benchmark{
			{"read, the first time", firstRead, 1.25, "limit"},
			{"read again", read, 0.8, s},
			{"put", put(100, 1, 1), 0, s},
		}},
		{"64 MiB", 2, 64 << 20, false, []benchmark{
			first,
			{"read again", read, 0, s},
			{"read 4 KiB, the first time", readParts(0), 0, s},
			{"read 4 KiB again", readParts(1), 0, s},
			{"put", put(1, 1, 1), 0, s},
		}},
	}
}

// objects returns the same objects for the same series, 1,000 to a directory.
func (d *dataset) objects(series, count int) []*object {
	source := rand.NewChaCha8([32]byte{byte(series), byte(series >> 8)})
	words := rand.NewZipf(rand.New(source), 1.2, 2, 5000)
	all := make([]*object, count)
	for i := range all {
		data := make([]byte, d.size)
		must(source.Read(data))
		for n := 0; d.text && n < len(data); {
			n += copy(data[n:], strconv.FormatUint(words.Uint64()*7919, 36)+" ")
		}
		all[i] = &object{fmt.Sprintf("/series%d/%03d/file%06d", series, i/1000, i), data, sha256.Sum256(data)}
	}
	return all
}

func shuffled(objects []*object) []*object {
	order := slices.Clone(objects)
	rand.New(rand.NewPCG(1, 1)).Shuffle(len(order), func(i, j int) { order[i], order[j] = order[j], order[i] })
	return order
}

// subject is a store that holds a dataset.
type subject struct {
	store
	kind   kind
	dir    string
	data   *dataset
	order  []*object // of reads
	series int       // the last that was put
}

func newSubject(k kind, dir string, data *dataset, objects []*object) *subject {
	s := &subject{store: k.open(dir, soleWriter), kind: k, dir: dir, data: data, order: shuffled(objects)}
	plain, ok := s.store.(directory)
	if ok { // which would sync each file
		for _, o := range objects {
			plain.write(o, "")
		}
		return s
	}
	for some := range slices.Chunk(objects, 10_000) {
		s.put(some...)
	}
	return s
}

// reopen empties the store's own caches. The kernel's stays.
func (s *subject) reopen() {
	_, isLimit := s.store.(*limit)
	if !isLimit {
		check(s.Close())
		s.store = s.kind.open(s.dir, soleWriter)
	}
}

// pass calls a function that returns an object's size once for each object.
func (s *subject) pass(size func(*object) int) time.Duration {
	began := time.Now()
	for _, o := range s.order {
		if size(o) != len(o.data) {
			panic(o.path + " has another size")
		}
	}
	return time.Since(began) / time.Duration(len(s.order))
}

func (s *subject) readAll() time.Duration {
	return s.pass(func(o *object) int { return len(s.read(o)) })
}

func firstRead(s *subject) time.Duration {
	s.reopen()
	return s.readAll()
}

// openReadAndClose times what a short script pays: it opens the store for writing, reads one file, and closes the store.
func openReadAndClose(s *subject) time.Duration {
	const times = 50
	_, isLimit := s.store.(*limit)
	if isLimit {
		return 0
	}
	s.reopen() // so that the first close has nothing to write
	began := time.Now()
	for _, o := range s.order[:times] {
		s.reopen()
		verify(o, s.read(o))
	}
	return time.Since(began) / times
}

func read(s *subject) time.Duration {
	for _, o := range s.order {
		verify(o, s.read(o))
	}
	return s.readAgain()
}

// readAgain times the reads of files that have been read twice.
func (s *subject) readAgain() time.Duration {
	s.readAll()
	s.readAll()
	return s.readAll()
}

// readAtRandom picks each file anew. A fixed order would never find a file in a cache that is too small for all.
func readAtRandom(s *subject) time.Duration {
	s.series++
	random := rand.New(rand.NewPCG(uint64(s.series), 1))
	var took time.Duration
	for range 3 { // the first two fill the caches
		picked := subject{store: s.store}
		for range s.order {
			picked.order = append(picked.order, s.order[random.IntN(len(s.order))])
		}
		took = picked.readAll()
	}
	return took
}

// readParts returns the case of parts of open files, each in another chunk, that have been read so often before.
// SQLite's driver cannot read a part of a blob.
func readParts(before int) func(*subject) time.Duration {
	const apart = 4 << 20
	return func(s *subject) (took time.Duration) {
		s.reopen()
		db, isOurs := s.store.(ours)
		if !isOurs {
			return 0
		}
		part := make([]byte, 4<<10)
		for _, o := range s.order {
			file := must(db.tree.OpenFile(o.path))
			var began time.Time
			for range before + 1 {
				began = time.Now()
				for at := apart / 2; at < len(o.data); at += apart {
					must(file.ReadAt(part, int64(at)))
				}
			}
			took += time.Since(began)
			check(file.Close())
		}
		return took / time.Duration(len(s.order)*s.data.size/apart)
	}
}

func digestRead(s *subject) time.Duration {
	s.reopen()
	return s.pass(func(o *object) int { return len(readByDigest(s.store, o)) })
}

func stat(s *subject) time.Duration {
	size := func(o *object) int { return int(s.size(o)) }
	s.pass(size)
	return s.pass(size)
}

func readElsewhere(s *subject) time.Duration {
	if s.kind.alone {
		return 0
	}
	out := must(exec.Command(must(os.Executable()), "-reader", "-stores", s.kind.name, "-dir", s.dir).Output())
	return must(time.ParseDuration(string(out)))
}

// besideWriter returns a case that is measured while a goroutine keeps replacing the same files.
func besideWriter(measure func(*subject) time.Duration) func(*subject) time.Duration {
	return func(s *subject) time.Duration {
		s.series++
		var done atomic.Bool
		var writer sync.WaitGroup
		others := s.data.objects(s.series, 2000)
		writer.Go(func() {
			for i := 0; !done.Load(); i++ {
				original, other := s.order[i%len(s.order)], *others[i%len(others)]
				_, isLimit := s.store.(*limit)
				if !isLimit { // whose index has no digests
					other.path = original.path
				}
				s.put(&other)
				s.put(original)
			}
		})
		defer writer.Wait()
		defer done.Store(true)
		return measure(s)
	}
}

// overwrite gives files new content, one at a time.
func overwrite(s *subject) time.Duration {
	const count = 400
	s.series += 2
	old, next := s.data.objects(s.series-1, count), s.data.objects(s.series, count)
	s.put(old...)
	began := time.Now()
	for i, o := range next {
		o.path = old[i].path
		s.put(o)
	}
	return time.Since(began) / count
}

// put returns the case of new objects, put by some callers, so many together.
func put(count, callers, together int) func(*subject) time.Duration {
	return func(s *subject) time.Duration {
		s.series++
		objects := s.data.objects(s.series, count)
		db, ok := s.store.(bolt)
		if ok {
			db.MaxBatchSize = callers
		}
		var all sync.WaitGroup
		began := time.Now()
		for own := range slices.Chunk(objects, count/callers) {
			all.Go(func() {
				for some := range slices.Chunk(own, together) {
					s.put(some...)
				}
			})
		}
		all.Wait()
		return time.Since(began) / time.Duration(count)
	}
}
