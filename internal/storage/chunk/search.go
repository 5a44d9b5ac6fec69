package chunk

import "github.com/PlakarKorp/go-cdc-chunkers/chunkers/fastcdc"

// The hash of a place in a payload is 64 bits: for each byte from Min after the last cut on,
// it is doubled and the byte's value in the library's table is added, so that it depends on
// the last 64 bytes only. There is a cut before the byte with which the bits of a mask are
// all zero: 22 bits up to Normal, to make small chunks rare, and 18 after it.
const (
	memory  = 64
	maskFew = 0xAAAAAAAAAAA00000 // before Normal
	maskAll = 0x9249249249249000 // from Normal on
)

// Two stretches are searched at a time, each by a hash of its own, since a single hash
// depends on its previous value at each byte. A cut is rare: where one is found, the
// two are searched again one after the other, to find the first.
const (
	stretch = 8 << 10
	lanes   = 2
)

// search finds the first cut in a window that is longer than Min, and returns the window's
// length when there is none.
func search(window []byte) int {
	normal := min(Normal, len(window))
	if cut := searchFor(window[:normal], Min, maskFew); cut < normal {
		return cut
	}
	return searchFor(window, normal, maskAll)
}

// searchFor finds the first cut by a mask from an offset on.
func searchFor(window []byte, from int, mask uint64) int {
	for ; len(window)-from >= lanes*stretch; from += lanes * stretch {
		if cuts(window, from, mask) {
			break
		}
	}
	hash := hashAt(window, from)
	for i, b := range window[from:] {
		if hash = hash<<1 + fastcdc.G[b]; hash&mask == 0 {
			return from + i
		}
	}
	return len(window)
}

// cuts reports whether there is a cut in the stretches from a place on. The compiler unrolls no
// loops, and a turn of this one costs as much as a step, so each turn takes four.
func cuts(window []byte, from int, mask uint64) bool {
	table := &fastcdc.G
	all := (*[lanes * stretch]byte)(window[from:])
	a, b := hashAt(window, from), hashAt(window, from+stretch)
	for i := 0; i <= stretch-4; i += 4 {
		if a, b = a<<1+table[all[i]], b<<1+table[all[i+stretch]]; a&mask == 0 || b&mask == 0 {
			return true
		}
		if a, b = a<<1+table[all[i+1]], b<<1+table[all[i+stretch+1]]; a&mask == 0 || b&mask == 0 {
			return true
		}
		if a, b = a<<1+table[all[i+2]], b<<1+table[all[i+stretch+2]]; a&mask == 0 || b&mask == 0 {
			return true
		}
		if a, b = a<<1+table[all[i+3]], b<<1+table[all[i+stretch+3]]; a&mask == 0 || b&mask == 0 {
			return true
		}
	}
	return false
}

// hashAt returns the hash before the byte at an offset.
func hashAt(window []byte, offset int) (hash uint64) {
	for _, b := range window[max(Min, offset-memory):offset] {
		hash = hash<<1 + fastcdc.G[b]
	}
	return hash
}
