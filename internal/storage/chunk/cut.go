package chunk

import "math/bits"

// The sizes of chunks, in bytes. A payload's last chunk may be shorter than Min.
const (
	Min    = 256 << 10
	Normal = 1 << 20
	Max    = 4 << 20
)

// Cut returns the length of the next chunk of a payload; window has the bytes after the
// last cut. It returns 0 if that cannot be known without more bytes; with Max bytes it
// always can. final says that the payload ends with the window. Cut neither keeps nor
// changes the window, and may be called concurrently. It takes time in proportion to
// the chunk, so callers with small pieces should accumulate some first: see
// [Worthwhile].
func Cut(window []byte, final bool) int {
	n := min(len(window), Max)
	if n <= Min {
		if final {
			return n
		}
		return 0
	}
	cut := search(window[:n])
	if cut == n && n < Max && !final {
		return 0 // the window's end alone is not a cut
	}
	return cut
}

// MinAppended is Min for [CutAppended].
const MinAppended = 1 << 10

// CutAppended is [Cut] for a payload that grows at its end. It divides the last chunk at falling powers of two.
// The next version then has most of the same chunks, and a byte is stored again only when its chunk doubles.
func CutAppended(window []byte, final bool) int {
	n := Cut(window, final)
	if !final || n < len(window) || n <= MinAppended {
		return n
	}
	return 1 << (bits.Len(uint(n)) - 1)
}

// Worthwhile is a window's size from which Cut nearly always finds a cut. Calling
// it with less means that most bytes are searched more than once.
const Worthwhile = Normal + Normal/2
