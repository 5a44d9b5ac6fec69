package eviction_test

import (
	"math/rand/v2"
	"slices"
	"time"
)

const (
	kib = 1 << 10
	mib = 1 << 20
)

// A trace is what clients ask of a mirror, in order.
type trace struct {
	limit     int64
	isSlateDB bool  // the objects are SSTs under the policy slatedb; otherwise the policy is lru
	staysOpen bool  // clients keep polling the manifests of the databases that they have used
	sst, file int64 // the usual size of an object under each policy
	objects   []object
	steps     []step

	random *rand.Rand
	now    time.Duration
	pace   time.Duration // between two steps
	live   [][]int       // the objects in each database's newest manifest
}

type object struct {
	database int
	size     int64
}

type verb int

const (
	readWhole verb = iota
	readRange
	write
	commit // a database gets a new manifest
	begin  // the requests before this step do not count
)

type step struct {
	at           time.Duration
	verb         verb
	object       int
	from, length int64
	overlaps     bool  // the next step begins before this read ends
	database     int   // of a commit
	live         []int // of a commit
}

func (t *trace) add(s step) {
	s.at = t.now
	t.steps = append(t.steps, s)
	t.now += t.pace
}

// newObjects adds objects to the bucket, and returns their numbers.
func (t *trace) newObjects(database, count int, size int64) (numbers []int) {
	for range count {
		numbers = append(numbers, len(t.objects))
		t.objects = append(t.objects, object{database, size})
	}
	return numbers
}

func (t *trace) files(count int, size int64) []int { return t.newObjects(0, count, size) }

func (t *trace) whole(objects ...int) {
	for _, number := range objects {
		t.add(step{verb: readWhole, object: number, length: t.objects[number].size})
	}
}

func (t *trace) write(objects ...int) {
	for _, number := range objects {
		t.add(step{verb: write, object: number, length: t.objects[number].size})
	}
}

// inRanges reads each object from its start to its end.
func (t *trace) inRanges(length int64, objects ...int) { t.inParallelRanges(1, length, objects...) }

// inParallelRanges is inRanges with several reads open at a time.
func (t *trace) inParallelRanges(reads, length int64, objects ...int) {
	for _, number := range objects {
		size := t.objects[number].size
		for from := int64(0); from < size; from += length {
			overlaps := from+length < size && from/length%reads < reads-1
			t.add(step{verb: readRange, object: number, from: from, length: min(length, size-from), overlaps: overlaps})
		}
	}
}

// anywhere reads a random range of an object.
func (t *trace) anywhere(length int64, number int) {
	from := t.random.Int64N(t.objects[number].size - length)
	t.add(step{verb: readRange, object: number, from: from, length: length})
}

func (t *trace) anyOf(numbers []int) int { return numbers[t.random.IntN(len(numbers))] }

// skewed returns a function that picks among numbers by Zipf's law, in a random order of popularity.
func (t *trace) skewed(numbers []int) func() int {
	zipf, order := rand.NewZipf(t.random, 1.2, 1, uint64(len(numbers)-1)), t.random.Perm(len(numbers))
	return func() int { return numbers[order[zipf.Uint64()]] }
}

// databases adds databases to the bucket, and returns their numbers.
func (t *trace) databases(count, ssts int, size int64) (numbers []int) {
	t.isSlateDB = true
	for range count {
		database := len(t.live)
		numbers = append(numbers, database)
		t.live = append(t.live, nil)
		t.commit(database, t.newObjects(database, ssts, size))
	}
	return numbers
}

func (t *trace) commit(database int, live []int) {
	t.live[database] = live
	t.add(step{verb: commit, database: database, live: live})
}

// get reads a block of a random SST of each database.
func (t *trace) get(databases ...int) {
	for _, database := range databases {
		t.anywhere(4*kib, t.anyOf(t.live[database]))
	}
}

func (t *trace) gets(count, database int) {
	for range count {
		t.get(database)
	}
}

// compact reads a database's SSTs, and replaces them by as many new ones. A scan that began earlier ends afterwards.
func (t *trace) compact(database int) {
	inputs := t.live[database]
	outputs := t.newObjects(database, len(inputs), t.objects[inputs[0]].size)
	t.inRanges(2*mib, inputs...)
	t.write(outputs...)
	t.commit(database, outputs)
	for _, input := range inputs {
		t.anywhere(4*kib, input)
	}
}

// flush adds an SST to a database, and merges its SSTs into one once they are five.
func (t *trace) flush(database int) {
	live := slices.Concat(t.live[database], t.newObjects(database, 1, t.sst))
	t.write(live[len(live)-1])
	t.commit(database, live)
	if len(live) == 5 {
		merged := t.newObjects(database, 1, t.sst)
		t.inRanges(2*mib, live...)
		t.write(merged...)
		t.commit(database, merged)
	}
}

// size returns the bytes of all objects.
func (t *trace) size() (bytes int64) {
	for _, o := range t.objects {
		bytes += o.size
	}
	return bytes
}

// direct returns what the trace asks of a bucket without a mirror.
func (t *trace) direct() (asked traffic) {
	for _, s := range t.steps {
		switch s.verb {
		case begin:
			asked = traffic{}
		case readWhole, readRange:
			asked.requests++
			asked.bytes += s.length
		}
	}
	return asked
}
