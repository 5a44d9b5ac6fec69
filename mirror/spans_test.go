package mirror

import (
	"math/rand/v2"
	"testing"
)

func TestSpansAgreeWithABitmap(t *testing.T) {
	const size = 40
	random := rand.New(rand.NewPCG(1, 2))
	draw := func() span {
		from := random.Int64N(size)
		return span{from, from + random.Int64N(min(size-from, 9)+1)}
	}
	var set spans
	var has [size + 1]bool
	for range 5000 {
		changed, add := draw(), random.IntN(2) == 0
		if add {
			set.add(changed)
		} else {
			set.remove(changed)
		}
		for at := changed.from; at < changed.to; at++ {
			has[at] = add
		}
		asked := draw()
		want := span{asked.from, 0}
		for want.from < asked.to && has[want.from] {
			want.from++
		}
		want.to = want.from
		for want.to < asked.to && !has[want.to] {
			want.to++
		}
		if got := set.gap(asked.from, asked.to); got != want {
			t.Fatalf("%v has the gap %v in %v, want %v", set, got, asked, want)
		}
		for i := 1; i < len(set); i++ {
			if set[i-1].to >= set[i].from {
				t.Fatalf("%v touch", set)
			}
		}
	}
}
