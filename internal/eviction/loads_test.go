package eviction_test

import (
	"slices"
	"time"
)

// A load makes a trace. Its databases have a limit of --policy slatedb, and its files one of --policy lru.
type load struct {
	name string
	most traffic // what the mirror may ask of the bucket in the plain setting
	make func(t *trace)
}

var loads = []load{
	{"a busy tenant beside four quiet ones", traffic{99, 1 * mib}, func(t *trace) {
		all := t.databases(5, 2, t.sst)
		t.limit = 9 * t.sst
		t.get(all[:4]...)
		for i := range 400 {
			t.gets(9, all[4])
			t.get(all[i%4])
		}
	}},
	{"50 skewed tenants, room for ten", traffic{3102, 14 * mib}, func(t *trace) {
		pick := t.skewed(t.databases(50, 2, t.sst))
		t.limit, t.pace = 20*t.sst, 50*time.Millisecond
		t.get(t.random.Perm(50)...)
		for range 3000 {
			t.gets(3, pick())
		}
	}},
	{"skewed tenants in bursts, busy ones first", traffic{2314, 12 * mib}, func(t *trace) {
		pick := t.skewed(t.databases(50, 2, t.sst))
		t.limit = 20 * t.sst
		for range 400 {
			t.gets(20, pick())
		}
	}},
	{"skewed tenants whose ranks shift", traffic{4850, 20 * mib}, func(t *trace) {
		all := t.databases(30, 2, t.sst)
		t.limit = 12 * t.sst
		for range 3 {
			pick := t.skewed(all)
			for range 1000 {
				t.gets(3, pick())
			}
		}
	}},
	{"equal tenants, half of which fit", traffic{2780, 12 * mib}, func(t *trace) {
		all := t.databases(12, 2, t.sst)
		t.limit = 12 * t.sst
		for range 5000 {
			t.get(t.anyOf(all))
		}
	}},
	{"a loop over eleven tenants, room for ten", traffic{687, 3 * mib}, func(t *trace) {
		all := t.databases(11, 1, t.sst)
		t.limit = 10 * t.sst
		for i := range 20 * len(all) {
			t.gets(30, all[i%len(all)])
		}
	}},
	{"a job that visits each tenant every four minutes", traffic{899, 4 * mib}, func(t *trace) {
		all := t.databases(12, 1, t.sst)
		t.limit, t.pace = 10*t.sst, 20*time.Millisecond
		for i := range 20 * len(all) {
			t.gets(20, all[i%len(all)])
			t.now += 20 * time.Second
		}
	}},
	{"hot tenants that shift", traffic{1107, 6 * mib}, func(t *trace) {
		t.limit, t.staysOpen = 8*t.sst, true
		for range 4 {
			hot := t.databases(4, 2, t.sst)
			for range 1000 {
				t.get(t.anyOf(hot))
			}
		}
	}},
	{"hot tenants that shift after a pause", traffic{63, 2 * mib}, func(t *trace) {
		t.limit, t.staysOpen = 8*t.sst, true
		for range 4 {
			hot := t.databases(4, 2, t.sst)
			for range 200 {
				t.get(t.anyOf(hot))
			}
			t.now += 6 * time.Minute
		}
	}},
	{"two sets of tenants that take turns", traffic{2355, 10 * mib}, func(t *trace) {
		sets := [][]int{t.databases(3, 2, t.sst), t.databases(3, 2, t.sst)}
		t.limit, t.pace = 6*t.sst, 500*time.Millisecond
		for turn := range 10 {
			for range 480 {
				t.get(t.anyOf(sets[turn%2]))
			}
		}
	}},
	{"hot tenants, and visitors that never return", traffic{667, 3 * mib}, func(t *trace) {
		hot := t.databases(8, 1, t.sst)
		t.limit = 8 * t.sst
		for range 30 {
			for range 10 {
				t.get(hot...)
			}
			t.gets(10+t.random.IntN(20), t.databases(1, 1, t.sst)[0])
		}
	}},
	{"a tenant 5 % over the limit", traffic{228, 2 * mib}, func(t *trace) {
		large := t.databases(1, 11, t.sst)
		t.limit = 11 * t.sst * 95 / 100
		t.gets(2000, large[0])
	}},
	{"a giant tenant that is rarely read", traffic{115, 1 * mib}, func(t *trace) {
		small, giant := t.databases(4, 2, t.sst), t.databases(1, 30, t.sst)
		t.limit = 10 * t.sst
		for range 30 {
			t.get(small...)
			t.now += 6 * time.Minute
			t.gets(3, giant[0])
			t.now += 6 * time.Minute
		}
	}},
	{"compactions of a tenant of 78 %", traffic{89, 2 * mib}, func(t *trace) {
		only := t.databases(1, 7, t.sst)
		t.limit = 9 * t.sst
		for range 6 {
			t.gets(400, only[0])
			t.compact(only[0])
		}
	}},
	{"compactions of skewed tenants", traffic{2410, 14 * mib}, func(t *trace) {
		pick := t.skewed(t.databases(20, 3, t.sst))
		t.limit = 15 * t.sst
		for range 40 {
			for range 50 {
				t.gets(3, pick())
			}
			t.compact(pick())
		}
	}},
	{"flushes of skewed tenants", traffic{1463, 14 * mib}, func(t *trace) {
		pick := t.skewed(t.databases(10, 1, t.sst))
		t.limit = 16 * t.sst
		for range 200 {
			t.flush(pick())
			for range 10 {
				t.gets(3, pick())
			}
		}
	}},
	{"one large scan beside hot tenants", traffic{1423, 8 * mib}, func(t *trace) {
		hot, scanned := t.databases(4, 2, 4*t.sst), t.databases(1, 40, 4*t.sst)
		t.limit = 32 * t.sst
		for _, next := range t.live[scanned[0]] {
			for range 15 {
				t.get(hot...)
			}
			t.inRanges(min(t.sst/8, 2*mib), next)
		}
	}},
	{"many small SSTs beside a large quiet one", traffic{876, 6 * mib}, func(t *trace) {
		quiet, busy := t.databases(1, 1, 40*t.sst), t.databases(1, 40, t.sst)
		t.limit = 40 * t.sst
		for range 500 {
			t.get(quiet...)
			t.gets(9, busy[0])
		}
	}},
	{"a small quiet SST beside a large busy one", traffic{332, 3 * mib}, func(t *trace) {
		busy, quiet := t.databases(1, 1, 40*t.sst), t.databases(1, 1, t.sst)
		t.limit = 40 * t.sst
		for range 300 {
			t.gets(9, busy[0])
			t.get(quiet...)
		}
	}},
	{"a busy tenant comes last", traffic{891, 849 * mib}, func(t *trace) {
		all := t.databases(3, 1, t.sst)
		t.limit, t.pace = 2*t.sst, 20*time.Millisecond
		for range 400 {
			t.get(all[:2]...)
			t.gets(18, all[2])
		}
	}},
	{"four equal tenants, room for two", traffic{3284, 576 * mib}, func(t *trace) {
		all := t.databases(4, 1, t.sst)
		t.limit, t.pace = 2*t.sst, 20*time.Millisecond
		for range 6000 {
			t.get(t.anyOf(all))
		}
	}},

	{"a loop over nine files, room for eight", traffic{45, 2 * mib}, func(t *trace) {
		t.limit = 8 * t.file
		t.whole(slices.Repeat(t.files(9, t.file), 20)...)
	}},
	{"that loop in ranges", traffic{130, 2 * mib}, func(t *trace) {
		t.limit = 8 * t.file
		t.inRanges(t.file/4, slices.Repeat(t.files(9, t.file), 20)...)
	}},
	{"a loop over twice the limit", traffic{257, 16 * mib}, func(t *trace) {
		t.limit = 20 * t.file
		t.whole(slices.Repeat(t.files(40, t.file), 10)...)
	}},
	{"a loop that turns back at each end", traffic{121, 8 * mib}, func(t *trace) {
		t.limit = 10 * t.file
		all := t.files(15, t.file)
		for range 20 {
			t.whole(all...)
			slices.Reverse(all)
		}
	}},
	{"shuffled passes over twice the limit", traffic{367, 22 * mib}, func(t *trace) {
		t.limit = 20 * t.file
		t.files(40, t.file)
		for range 10 {
			t.whole(t.random.Perm(40)...)
		}
	}},
	{"skewed files", traffic{669, 42 * mib}, func(t *trace) {
		t.limit = 20 * t.file
		pick := t.skewed(t.files(100, t.file))
		for range 2000 {
			t.whole(pick())
		}
	}},
	{"skewed files of many sizes", traffic{519, 21 * mib}, func(t *trace) {
		t.limit = 20 * t.file
		pick := t.skewed(slices.Concat(t.files(60, t.file/16), t.files(30, t.file), t.files(10, 4*t.file)))
		for range 2000 {
			t.whole(pick())
		}
	}},
	{"skewed ranges", traffic{1524, 13 * mib}, func(t *trace) {
		t.limit = 10 * t.file
		pick := t.skewed(t.files(50, t.file))
		for range 5000 {
			t.anywhere(t.file/8, pick())
		}
	}},
	{"uniform ranges", traffic{3165, 25 * mib}, func(t *trace) {
		t.limit = 10 * t.file
		all := t.files(30, t.file)
		for range 4000 {
			t.anywhere(t.file/8, t.anyOf(all))
		}
	}},
	{"hot files that shift", traffic{99, 7 * mib}, func(t *trace) {
		t.limit = 10 * t.file
		for range 10 {
			hot := t.files(9, t.file)
			for range 100 {
				t.whole(t.anyOf(hot))
			}
		}
	}},
	{"hot files that shift and return", traffic{118, 8 * mib}, func(t *trace) {
		t.limit = 10 * t.file
		sets := [][]int{t.files(9, t.file), t.files(9, t.file), t.files(9, t.file)}
		for turn := range 12 {
			t.whole(slices.Repeat(sets[turn%3], 5)...)
		}
	}},
	{"hot ranges that shift and return", traffic{536, 5 * mib}, func(t *trace) {
		t.limit = 6 * t.file
		sets := [][]int{t.files(5, t.file), t.files(5, t.file)}
		for turn := range 8 {
			for range 400 {
				t.anywhere(t.file/8, t.anyOf(sets[turn%2]))
			}
		}
	}},
	{"a window that slides over files", traffic{235, 16 * mib}, func(t *trace) {
		t.limit = 12 * t.file
		all := t.files(200, t.file)
		for window := range len(all) - 10 {
			for range 5 {
				t.whole(t.anyOf(all[window : window+10]))
			}
		}
	}},
	{"one large scan beside hot files", traffic{352, 22 * mib}, func(t *trace) {
		t.limit = 10 * t.file
		hot := t.files(6, t.file)
		for range 20 {
			t.whole(slices.Repeat(hot, 3)...)
			t.whole(t.files(10, t.file)...)
		}
	}},
	{"one large scan, then hot sets of its files", traffic{264, 17 * mib}, func(t *trace) {
		t.limit = 10 * t.file
		all := t.files(120, t.file)
		t.whole(all...)
		for hot := range slices.Chunk(all, 8) {
			t.whole(slices.Repeat(hot, 4)...)
		}
	}},
	{"a short scan, then a hot set of its first files", traffic{165, 11 * mib}, func(t *trace) {
		t.limit = 50 * t.file
		all := t.files(120, t.file)
		t.whole(all...)
		t.whole(slices.Repeat(all[:40], 6)...)
	}},
	{"a short scan, then each file three times", traffic{250, 16 * mib}, func(t *trace) {
		t.limit = 50 * t.file
		all := t.files(120, t.file)
		t.whole(all...)
		for _, number := range all {
			t.whole(number, number, number)
		}
	}},
	{"a loop over 60 files, room for 50", traffic{121, 8 * mib}, func(t *trace) {
		t.limit = 50 * t.file
		t.whole(slices.Repeat(t.files(60, t.file), 6)...)
	}},
	{"files that are written, then read", traffic{165, 11 * mib}, func(t *trace) {
		t.limit = 10 * t.file
		for range 10 {
			batch := t.files(15, t.file)
			t.write(batch...)
			for _, number := range batch {
				t.whole(number, number, number)
			}
		}
	}},
}
