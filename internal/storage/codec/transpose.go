package codec

import "encoding/binary"

// A lane has the bytes at one offset modulo eight. The lanes are kept in the order 0 4 2 6 1 5 3 7, so that those of one plane
// are neighbors, whether there are 2, 4 or 8 planes.

// split fills lanes, whose length is a multiple of squareSize, from as many bytes of block.
func split(lanes, block []byte) {
	le, n := binary.LittleEndian, len(lanes)/8
	for i := 0; i < n; i += 8 {
		s := (*[squareSize]byte)(block[8*i:])
		a, b, c, d, e, f, g, h := transpose(le.Uint64(s[:]), le.Uint64(s[8:]), le.Uint64(s[16:]), le.Uint64(s[24:]),
			le.Uint64(s[32:]), le.Uint64(s[40:]), le.Uint64(s[48:]), le.Uint64(s[56:]))
		le.PutUint64(lanes[i:], a)
		le.PutUint64(lanes[n+i:], e)
		le.PutUint64(lanes[2*n+i:], c)
		le.PutUint64(lanes[3*n+i:], g)
		le.PutUint64(lanes[4*n+i:], b)
		le.PutUint64(lanes[5*n+i:], f)
		le.PutUint64(lanes[6*n+i:], d)
		le.PutUint64(lanes[7*n+i:], h)
	}
}

// join undoes split.
func join(block, lanes []byte) {
	le, n := binary.LittleEndian, len(lanes)/8
	for i := 0; i < n; i += 8 {
		a, b, c, d, e, f, g, h := transpose(le.Uint64(lanes[i:]), le.Uint64(lanes[4*n+i:]), le.Uint64(lanes[2*n+i:]), le.Uint64(lanes[6*n+i:]),
			le.Uint64(lanes[n+i:]), le.Uint64(lanes[5*n+i:]), le.Uint64(lanes[3*n+i:]), le.Uint64(lanes[7*n+i:]))
		s := (*[squareSize]byte)(block[8*i:])
		le.PutUint64(s[:], a)
		le.PutUint64(s[8:], b)
		le.PutUint64(s[16:], c)
		le.PutUint64(s[24:], d)
		le.PutUint64(s[32:], e)
		le.PutUint64(s[40:], f)
		le.PutUint64(s[48:], g)
		le.PutUint64(s[56:], h)
	}
}

// transpose turns the rows of a square of eight by eight bytes into its columns, by swapping ever larger parts across the diagonal.
func transpose(a, b, c, d, e, f, g, h uint64) (_, _, _, _, _, _, _, _ uint64) {
	const ones, twos, fours = 0x00ff00ff00ff00ff, 0x0000ffff0000ffff, 0x00000000ffffffff
	a, b = swap(a, b, 8, ones)
	c, d = swap(c, d, 8, ones)
	e, f = swap(e, f, 8, ones)
	g, h = swap(g, h, 8, ones)
	a, c = swap(a, c, 16, twos)
	b, d = swap(b, d, 16, twos)
	e, g = swap(e, g, 16, twos)
	f, h = swap(f, h, 16, twos)
	a, e = swap(a, e, 32, fours)
	b, f = swap(b, f, 32, fours)
	c, g = swap(c, g, 32, fours)
	d, h = swap(d, h, 32, fours)
	return a, b, c, d, e, f, g, h
}

// swap exchanges the masked bits of lower with the bits of upper that lie shift higher.
func swap(upper, lower uint64, shift uint, mask uint64) (uint64, uint64) {
	differ := (upper>>shift ^ lower) & mask
	return upper ^ differ<<shift, lower ^ differ
}
