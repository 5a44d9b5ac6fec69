//go:build !purego

// SHA-256's compression function (FIPS 180-4, section 6.2.2) for two messages at once, on
// processors that have AVX-512 and no SHA extensions.
//
// A round makes only two new words, e and a; the other six are their earlier values. With E(t) and
// A(t) for these after t rounds, the standard's round is
//
//	E(t+1) = A(t-3) + E(t-3) + Σ1(E(t)) + Ch(E(t), E(t-1), E(t-2)) + K(t) + W(t)
//	A(t+1) = E(t+1) - A(t-3) + Σ0(A(t)) + Maj(A(t), A(t-1), A(t-2))
//
// Both lines have one shape, so a vector computes both, for both messages. A runs two rounds
// behind, so that neither waits for the other: the lanes of V(t) are E(t) of the first and second
// message, then A(t-2) of each. A block takes 66 steps. The first two leave the A lanes alone, and
// the last two the E lanes.
//
//	X0 to X3    the last four V; between blocks they hold h and b, g and a, f and d, e and c
//	X4 to X11   the last 16 words of the schedules: W(t) of each message, then W(t+1) of each
//	X12 to X15  scratch
//	X16 to X18  the rotations of Σ1 in the E lanes, and of Σ0 in the A lanes
//	X19         K + W for two rounds
//	X20 to X23  the state before the block
//	the stack   each round constant twice

#define LANES_E K1
#define LANES_A K2
#define LANES_ALL K3

// The truth tables of VPTERNLOGD.
#define XOR3 $0x96
#define CH $0xca
#define MAJ $0xe8

// SWAP exchanges the E lanes and the A lanes.
#define SWAP(from, to) VPSHUFD $0x4e, from, to

// STEP replaces some lanes of v3, which is V(t-3), with V(t+1). X12 is v1 swapped, plus K + W.
#define STEP(v0, v1, v2, v3, lanes) \
	VPADDD     v3, X12, LANES_E, X12;     \
	VPSUBD     v3, X12, LANES_A, X12;     \
	VMOVDQA    v0, X13;                   \
	VPTERNLOGD CH, v2, v1, LANES_E, X13;  \
	VPTERNLOGD MAJ, v2, v1, LANES_A, X13; \
	VPADDD     X13, X12, X12;             \
	VPRORVD    X16, v0, X13;              \
	VPRORVD    X17, v0, X14;              \
	VPRORVD    X18, v0, X15;              \
	VPTERNLOGD XOR3, X15, X14, X13;       \
	VPADDD     X13, X12, lanes, v3

// TWO does steps 2i and 2i+1. The words of the second lie in the A lanes, so they are added
// before the swap.
#define TWO(i, w, v0, v1, v2, v3, lanes) \
	VPADDD  (16*i)(SP), w, X19;     \
	SWAP(v1, X12);                  \
	VPADDD  X19, X12, LANES_E, X12; \
	STEP(v0, v1, v2, v3, lanes);    \
	VMOVDQA v0, X12;                \
	VPADDD  X19, X12, LANES_A, X12; \
	SWAP(X12, X12);                 \
	STEP(v3, v0, v1, v2, lanes)

// LOAD reads words 2i and 2i+1 of both blocks.
#define LOAD(i, w) \
	VMOVQ      (8*i)(SI), w;   \
	VMOVQ      (8*i)(DI), X13; \
	VPUNPCKLDQ X13, w, w;      \
	VPSHUFB    ·bigEndian(SB), w, w

// SIGMA adds σ0 or σ1 of x to w.
#define SIGMA(r1, r2, shift, x, w) \
	VPRORD     $r1, x, X13;         \
	VPRORD     $r2, x, X14;         \
	VPSRLD     $shift, x, X15;      \
	VPTERNLOGD XOR3, X15, X14, X13; \
	VPADDD     X13, w, w

// EXTEND replaces the oldest two words of the schedules, w0, with the next two.
#define EXTEND(w0, w1, w4, w5, w7) \
	VPALIGNR $8, w0, w1, X12; \
	SIGMA(7, 18, 3, X12, w0); \
	VPALIGNR $8, w4, w5, X12; \
	VPADDD   X12, w0, w0;     \
	SIGMA(17, 19, 10, w7, w0)

#define EARLY(i, w0, w1, lanes) \
	LOAD((i), w0);                        \
	TWO((i), w0, X3, X2, X1, X0, lanes);  \
	LOAD((i+1), w1);                      \
	TWO((i+1), w1, X1, X0, X3, X2, LANES_ALL)

#define LATER(i, w0, w1, w2, w4, w5, w6, w7) \
	EXTEND(w0, w1, w4, w5, w7);              \
	TWO((i), w0, X3, X2, X1, X0, LANES_ALL); \
	EXTEND(w1, w2, w5, w6, w0);              \
	TWO((i+1), w1, X1, X0, X3, X2, LANES_ALL)

#define SIXTEEN(i) \
	LATER((i+0), X4, X5, X6, X8, X9, X10, X11); \
	LATER((i+2), X6, X7, X8, X10, X11, X4, X5); \
	LATER((i+4), X8, X9, X10, X4, X5, X6, X7);  \
	LATER((i+6), X10, X11, X4, X6, X7, X8, X9)

// GET and PUT move words e and a of both states, counted in registerOrder.
#define GET(e, a, v) \
	VMOVD   (4*e)(AX), v;        \
	VPINSRD $1, (4*e)(BX), v, v; \
	VPINSRD $2, (4*a)(AX), v, v; \
	VPINSRD $3, (4*a)(BX), v, v

#define PUT(e, a, v) \
	VMOVD   v, (4*e)(AX);     \
	VPEXTRD $1, v, (4*e)(BX); \
	VPEXTRD $2, v, (4*a)(AX); \
	VPEXTRD $3, v, (4*a)(BX)

#define MASK(bits, k) \
	MOVL  $bits, R8; \
	KMOVW R8, k

#define ROTATION(e, a, v) \
	MOVL         $e, R8; \
	VPBROADCASTD R8, v;  \
	MOVL         $a, R8; \
	VPBROADCASTD R8, LANES_A, v

// func compressInLanes(a, b *[8]uint32, x, y *byte, blocks int)
TEXT ·compressInLanes(SB), 0, $512-40
	MOVQ a+0(FP), AX
	MOVQ b+8(FP), BX
	MOVQ x+16(FP), SI
	MOVQ y+24(FP), DI
	MOVQ blocks+32(FP), CX
	MASK(0b0011, LANES_E)
	MASK(0b1100, LANES_A)
	MASK(0b1111, LANES_ALL)
	ROTATION(6, 2, X16)
	ROTATION(11, 13, X17)
	ROTATION(25, 22, X18)
	GET(4, 2, X0)
	GET(5, 3, X1)
	GET(0, 6, X2)
	GET(1, 7, X3)
	LEAQ ·roundConstants(SB), DX
	XORL R8, R8

constants:
	VMOVQ   (DX)(R8*1), X12
	VPSHUFD $0x50, X12, X12
	VMOVDQU X12, (SP)(R8*2)
	ADDL    $8, R8
	CMPL    R8, $256
	JB      constants

block:
	VMOVDQA32 X0, X20
	VMOVDQA32 X1, X21
	VMOVDQA32 X2, X22
	VMOVDQA32 X3, X23
	EARLY(0, X4, X5, LANES_E)
	EARLY(2, X6, X7, LANES_ALL)
	EARLY(4, X8, X9, LANES_ALL)
	EARLY(6, X10, X11, LANES_ALL)
	SIXTEEN(8)
	SIXTEEN(16)
	SIXTEEN(24)
	SWAP(X2, X12)
	STEP(X3, X2, X1, X0, LANES_A)
	SWAP(X3, X12)
	STEP(X0, X3, X2, X1, LANES_A)
	VPADDD    X20, X0, X0
	VPADDD    X21, X1, X1
	VPADDD    X22, X2, X2
	VPADDD    X23, X3, X3
	ADDQ      $64, SI
	ADDQ      $64, DI
	DECQ      CX
	JNZ       block

	PUT(4, 2, X0)
	PUT(5, 3, X1)
	PUT(0, 6, X2)
	PUT(1, 7, X3)
	RET
