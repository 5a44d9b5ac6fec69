package eviction_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"
)

// A setting is the circumstances in which a load runs. The zero value is the plain setting: objects of some KiB, an
// empty disk, and no other work.
type setting struct {
	size       int64 // of an SST or a file
	startsFull bool
	hasNight   bool
}

// settings returns every combination.
func settings() (all []setting) {
	for _, size := range []int64{0, 64 * mib, 256 * mib} {
		all = append(all, setting{size, false, false}, setting{size, true, false}, setting{size, false, true}, setting{size, true, true})
	}
	return all
}

func (s setting) String() string {
	name := "small"
	if s.size > 0 {
		name = fmt.Sprint(s.size/mib, "MiB")
	}
	if s.startsFull {
		name += "+full"
	}
	if s.hasNight {
		name += "+night"
	}
	return name
}

// trace returns the trace that build makes in this setting.
func (s setting) trace(build func(*trace)) *trace {
	t := &trace{random: rand.New(rand.NewPCG(0, 0)), pace: 200 * time.Millisecond, sst: 32 * kib, file: 64 * kib}
	if s.size > 0 {
		t.sst, t.file = s.size, s.size
	}
	build(t)
	if s.hasNight {
		t.addNight()
	}
	if s.startsFull {
		t.fillFirst()
	}
	return t
}

// fillFirst lets the trace begin an hour after a client that never returns has filled the disk.
func (t *trace) fillFirst() {
	rest := t.steps
	t.steps, t.now = nil, 0
	if t.isSlateDB {
		t.get(t.databases(1, int(t.limit/t.sst), t.sst)...)
	} else {
		t.whole(t.files(int(t.limit/t.file), t.file)...)
	}
	t.now += time.Hour
	t.add(step{verb: begin})
	for _, s := range rest {
		s.at += t.now
		t.steps = append(t.steps, s)
	}
}

// addNight spreads a job over the middle third of the trace. The job scans every database, and then compacts every
// database. Under lru it reads every file.
func (t *trace) addNight() {
	day := t.steps
	t.steps, t.pace = nil, 0
	clear(t.live)
	jobs, successors := t.nightJobs(), map[int]int{}
	current := func(number int) int { // the object that has replaced one of the day's
		successor, isReplaced := successors[number]
		if isReplaced {
			return successor
		}
		return number
	}
	done, third := 0, len(day)/3
	for i, s := range day {
		t.now = s.at
		for ; done < len(jobs) && i >= third+done*third/len(jobs); done++ {
			jobs[done](successors)
		}
		s.object = current(s.object)
		if s.verb != commit {
			t.add(s)
			continue
		}
		live := slices.Clone(s.live)
		for i, number := range live {
			live[i] = current(number)
		}
		t.commit(s.database, live)
	}
}

// nightJobs returns the parts of the job of addNight. Each notes the successors of the objects that it replaces.
func (t *trace) nightJobs() []func(successors map[int]int) {
	var scans, compactions []func(map[int]int)
	if !t.isSlateDB {
		for number := range t.objects {
			scans = append(scans, func(map[int]int) { t.whole(number) })
		}
	}
	for database := range t.live {
		reads := int64(1 + database%2*3) // every second database is scanned by four reads at a time
		scans = append(scans, func(map[int]int) { t.inParallelRanges(reads, mib, t.live[database]...) })
		compactions = append(compactions, func(successors map[int]int) {
			inputs := t.live[database]
			if len(inputs) > 0 { // or else the database is made later
				t.compact(database)
			}
			for i, input := range inputs {
				successors[input] = t.live[database][i]
			}
		})
	}
	return append(scans, compactions...)
}
