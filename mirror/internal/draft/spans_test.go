package draft

import (
	"math/rand/v2"
	"testing"
)

func TestSpansAgreeWithABitmap(t *testing.T) {
	const size = 40
	random := rand.New(rand.NewPCG(1, 2))
	draw := func() Span {
		from := random.Int64N(size)
		return Span{from, from + random.Int64N(min(size-from, 9)+1)}
	}
	var set spanSet
	var has [size + 1]bool
	for range 5000 {
		changed, add := draw(), random.IntN(2) == 0
		if add {
			set.add(changed)
		} else {
			set.remove(changed)
		}
		for at := changed.From; at < changed.To; at++ {
			has[at] = add
		}
		asked := draw()
		want := Span{asked.From, 0}
		for want.From < asked.To && has[want.From] {
			want.From++
		}
		want.To = want.From
		for want.To < asked.To && !has[want.To] {
			want.To++
		}
		got := set.firstGap(asked.From, asked.To)
		if got != want {
			t.Fatalf("%v has the gap %v in %v, want %v", set, got, asked, want)
		}
		for i := 1; i < len(set); i++ {
			if set[i-1].To >= set[i].From {
				t.Fatalf("%v touch", set)
			}
		}
	}
}
