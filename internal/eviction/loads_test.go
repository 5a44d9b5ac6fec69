package eviction_test

import (
	"math/rand/v2"
	"slices"
	"time"
)

// A load makes a trace. Its databases have a limit of --policy slatedb, and its files one of --policy lru.
type load struct {
	name     string
	released int64   // the requests of release 0.10
	most     traffic // what the mirror may ask of the bucket
	make     func(t *trace)
}

func (l load) trace(seed uint64) *trace {
	t := &trace{random: rand.New(rand.NewPCG(seed, 0)), pace: 200 * time.Millisecond}
	l.make(t)
	return t
}

const (
	sst      = 32 * kib
	largeSST = 256 * mib
	file     = 64 * kib
)

var loads = []load{
	{"a busy tenant beside four quiet ones", 3614, traffic{99, 1 * mib}, func(t *trace) {
		all := t.databases(5, 2, sst)
		t.limit = 9 * sst
		t.get(all[:4]...)
		for i := range 400 {
			t.gets(9, all[4])
			t.get(all[i%4])
		}
	}},
	{"50 skewed tenants, room for ten", 8183, traffic{3102, 14 * mib}, func(t *trace) {
		pick := t.skewed(t.databases(50, 2, sst))
		t.limit, t.pace = 20*sst, 50*time.Millisecond
		t.get(t.random.Perm(50)...)
		for range 3000 {
			t.gets(3, pick())
		}
	}},
	{"skewed tenants in bursts, busy ones first", 2104, traffic{2314, 12 * mib}, func(t *trace) {
		pick := t.skewed(t.databases(50, 2, sst))
		t.limit = 20 * sst
		for range 400 {
			t.gets(20, pick())
		}
	}},
	{"skewed tenants whose ranks shift", 5316, traffic{4850, 20 * mib}, func(t *trace) {
		all := t.databases(30, 2, sst)
		t.limit = 12 * sst
		for range 3 {
			pick := t.skewed(all)
			for range 1000 {
				t.gets(3, pick())
			}
		}
	}},
	{"equal tenants, half of which fit", 2546, traffic{2780, 12 * mib}, func(t *trace) {
		all := t.databases(12, 2, sst)
		t.limit = 12 * sst
		for range 5000 {
			t.get(t.anyOf(all))
		}
	}},
	{"a loop over eleven tenants, room for ten", 625, traffic{687, 3 * mib}, func(t *trace) {
		all := t.databases(11, 1, sst)
		t.limit = 10 * sst
		for i := range 20 * len(all) {
			t.gets(30, all[i%len(all)])
		}
	}},
	{"a job that visits each tenant every four minutes", 825, traffic{899, 4 * mib}, func(t *trace) {
		all := t.databases(12, 1, sst)
		t.limit, t.pace = 10*sst, 20*time.Millisecond
		for i := range 20 * len(all) {
			t.gets(20, all[i%len(all)])
			t.now += 20 * time.Second
		}
	}},
	{"hot tenants that shift", 2523, traffic{1107, 6 * mib}, func(t *trace) {
		t.limit, t.staysOpen = 8*sst, true
		for range 4 {
			hot := t.databases(4, 2, sst)
			for range 1000 {
				t.get(t.anyOf(hot))
			}
		}
	}},
	{"hot tenants that shift after a pause", 58, traffic{63, 2 * mib}, func(t *trace) {
		t.limit, t.staysOpen = 8*sst, true
		for range 4 {
			hot := t.databases(4, 2, sst)
			for range 200 {
				t.get(t.anyOf(hot))
			}
			t.now += 6 * time.Minute
		}
	}},
	{"two sets of tenants that take turns", 2410, traffic{2355, 10 * mib}, func(t *trace) {
		sets := [][]int{t.databases(3, 2, sst), t.databases(3, 2, sst)}
		t.limit, t.pace = 6*sst, 500*time.Millisecond
		for turn := range 10 {
			for range 480 {
				t.get(t.anyOf(sets[turn%2]))
			}
		}
	}},
	{"hot tenants, and visitors that never return", 607, traffic{667, 3 * mib}, func(t *trace) {
		hot := t.databases(8, 1, sst)
		t.limit = 8 * sst
		for range 30 {
			for range 10 {
				t.get(hot...)
			}
			t.gets(10+t.random.IntN(20), t.databases(1, 1, sst)[0])
		}
	}},
	{"a tenant 5 % over the limit", 2000, traffic{228, 2 * mib}, func(t *trace) {
		large := t.databases(1, 11, sst)
		t.limit = 11 * sst * 95 / 100
		t.gets(2000, large[0])
	}},
	{"a giant tenant that is rarely read", 105, traffic{115, 1 * mib}, func(t *trace) {
		small, giant := t.databases(4, 2, sst), t.databases(1, 30, sst)
		t.limit = 10 * sst
		for range 30 {
			t.get(small...)
			t.now += 6 * time.Minute
			t.gets(3, giant[0])
			t.now += 6 * time.Minute
		}
	}},
	{"compactions of a tenant of 78 %", 126, traffic{89, 2 * mib}, func(t *trace) {
		only := t.databases(1, 7, sst)
		t.limit = 9 * sst
		for range 6 {
			t.gets(400, only[0])
			t.compact(only[0])
		}
	}},
	{"compactions of skewed tenants", 2333, traffic{2410, 14 * mib}, func(t *trace) {
		pick := t.skewed(t.databases(20, 3, sst))
		t.limit = 15 * sst
		for range 40 {
			for range 50 {
				t.gets(3, pick())
			}
			t.compact(pick())
		}
	}},
	{"flushes of skewed tenants", 2050, traffic{1463, 14 * mib}, func(t *trace) {
		pick := t.skewed(t.databases(10, 1, sst))
		t.limit = 16 * sst
		for range 200 {
			t.flush(pick())
			for range 10 {
				t.gets(3, pick())
			}
		}
	}},
	{"one large scan beside hot tenants", 1294, traffic{1423, 8 * mib}, func(t *trace) {
		hot, scanned := t.databases(4, 2, 4*sst), t.databases(1, 40, 4*sst)
		t.limit = 32 * sst
		for _, next := range t.live[scanned[0]] {
			for range 15 {
				t.get(hot...)
			}
			t.inRanges(4*kib, next)
		}
	}},
	{"many small SSTs beside a large quiet one", 4502, traffic{876, 6 * mib}, func(t *trace) {
		quiet, busy := t.databases(1, 1, 40*sst), t.databases(1, 40, sst)
		t.limit = 40 * sst
		for range 500 {
			t.get(quiet...)
			t.gets(9, busy[0])
		}
	}},
	{"a small quiet SST beside a large busy one", 302, traffic{332, 3 * mib}, func(t *trace) {
		busy, quiet := t.databases(1, 1, 40*sst), t.databases(1, 1, sst)
		t.limit = 40 * sst
		for range 300 {
			t.gets(9, busy[0])
			t.get(quiet...)
		}
	}},
	{"SSTs of 256 MiB, a busy tenant comes last", 7218, traffic{891, 849 * mib}, func(t *trace) {
		all := t.databases(3, 1, largeSST)
		t.limit, t.pace = 2*largeSST, 20*time.Millisecond
		for range 400 {
			t.get(all[:2]...)
			t.gets(18, all[2])
		}
	}},
	{"SSTs of 256 MiB, equal tenants", 2986, traffic{3284, 576 * mib}, func(t *trace) {
		all := t.databases(4, 1, largeSST)
		t.limit, t.pace = 2*largeSST, 20*time.Millisecond
		for range 6000 {
			t.get(t.anyOf(all))
		}
	}},

	{"a loop over nine files, room for eight", 180, traffic{45, 2 * mib}, func(t *trace) {
		t.limit = 8 * file
		t.whole(slices.Repeat(t.files(9, file), 20)...)
	}},
	{"that loop in ranges", 884, traffic{130, 2 * mib}, func(t *trace) {
		t.limit = 8 * file
		t.inRanges(file/4, slices.Repeat(t.files(9, file), 20)...)
	}},
	{"a loop over twice the limit", 400, traffic{257, 16 * mib}, func(t *trace) {
		t.limit = 20 * file
		t.whole(slices.Repeat(t.files(40, file), 10)...)
	}},
	{"a loop that turns back at each end", 110, traffic{121, 8 * mib}, func(t *trace) {
		t.limit = 10 * file
		all := t.files(15, file)
		for range 20 {
			t.whole(all...)
			slices.Reverse(all)
		}
	}},
	{"shuffled passes over twice the limit", 344, traffic{367, 22 * mib}, func(t *trace) {
		t.limit = 20 * file
		t.files(40, file)
		for range 10 {
			t.whole(t.random.Perm(40)...)
		}
	}},
	{"skewed files", 609, traffic{669, 42 * mib}, func(t *trace) {
		t.limit = 20 * file
		pick := t.skewed(t.files(100, file))
		for range 2000 {
			t.whole(pick())
		}
	}},
	{"skewed files of many sizes", 472, traffic{519, 21 * mib}, func(t *trace) {
		t.limit = 20 * file
		pick := t.skewed(slices.Concat(t.files(60, file/16), t.files(30, file), t.files(10, 4*file)))
		for range 2000 {
			t.whole(pick())
		}
	}},
	{"skewed ranges", 1386, traffic{1524, 13 * mib}, func(t *trace) {
		t.limit = 10 * file
		pick := t.skewed(t.files(50, file))
		for range 5000 {
			t.anywhere(file/8, pick())
		}
	}},
	{"uniform ranges", 2878, traffic{3165, 25 * mib}, func(t *trace) {
		t.limit = 10 * file
		all := t.files(30, file)
		for range 4000 {
			t.anywhere(file/8, t.anyOf(all))
		}
	}},
	{"hot files that shift", 90, traffic{99, 7 * mib}, func(t *trace) {
		t.limit = 10 * file
		for range 10 {
			hot := t.files(9, file)
			for range 100 {
				t.whole(t.anyOf(hot))
			}
		}
	}},
	{"hot files that shift and return", 108, traffic{118, 8 * mib}, func(t *trace) {
		t.limit = 10 * file
		sets := [][]int{t.files(9, file), t.files(9, file), t.files(9, file)}
		for turn := range 12 {
			t.whole(slices.Repeat(sets[turn%3], 5)...)
		}
	}},
	{"hot ranges that shift and return", 488, traffic{536, 5 * mib}, func(t *trace) {
		t.limit = 6 * file
		sets := [][]int{t.files(5, file), t.files(5, file)}
		for turn := range 8 {
			for range 400 {
				t.anywhere(file/8, t.anyOf(sets[turn%2]))
			}
		}
	}},
	{"a window that slides over files", 214, traffic{235, 16 * mib}, func(t *trace) {
		t.limit = 12 * file
		all := t.files(200, file)
		for window := range len(all) - 10 {
			for range 5 {
				t.whole(t.anyOf(all[window : window+10]))
			}
		}
	}},
	{"one large scan beside hot files", 320, traffic{352, 22 * mib}, func(t *trace) {
		t.limit = 10 * file
		hot := t.files(6, file)
		for range 20 {
			t.whole(slices.Repeat(hot, 3)...)
			t.whole(t.files(10, file)...)
		}
	}},
	{"one large scan, then hot sets of its files", 240, traffic{264, 17 * mib}, func(t *trace) {
		t.limit = 10 * file
		all := t.files(120, file)
		t.whole(all...)
		for hot := range slices.Chunk(all, 8) {
			t.whole(slices.Repeat(hot, 4)...)
		}
	}},
	{"a short scan, then a hot set of its first files", 160, traffic{165, 11 * mib}, func(t *trace) {
		t.limit = 50 * file
		all := t.files(120, file)
		t.whole(all...)
		t.whole(slices.Repeat(all[:40], 6)...)
	}},
	{"a short scan, then each file three times", 240, traffic{250, 16 * mib}, func(t *trace) {
		t.limit = 50 * file
		all := t.files(120, file)
		t.whole(all...)
		for _, number := range all {
			t.whole(number, number, number)
		}
	}},
	{"a loop over 60 files, room for 50", 360, traffic{121, 8 * mib}, func(t *trace) {
		t.limit = 50 * file
		t.whole(slices.Repeat(t.files(60, file), 6)...)
	}},
	{"files that are written, then read", 150, traffic{165, 11 * mib}, func(t *trace) {
		t.limit = 10 * file
		for range 10 {
			batch := t.files(15, file)
			t.write(batch...)
			for _, number := range batch {
				t.whole(number, number, number)
			}
		}
	}},
}
