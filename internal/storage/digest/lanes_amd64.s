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
// The schedule of a block depends on no other, so that of the next block is made at the same time,
// in the upper halves of the registers.
//
//	X0 to X3    the last four V; between blocks they hold h and b, g and a, f and d, e and c
//	Y4 to Y11   the last 16 words of the schedules: W(t) of each message, then W(t+1) of each
//	Y12 to Y15  scratch
//	X16 to X18  the rotations of Σ1 in the E lanes, and of Σ0 in the A lanes
//	X20 to X23  the state before the block
//	R9          how far on the next block is: 64, or 0 if there is none
//	R10         an aligned place on the stack, for -K(t) - W(t) in the order of Y4 to Y11
//	1024(R10)   each -K(t) twice

#define LANES_E K1
#define LANES_A K2
#define LANES_ALL K3

// The truth tables of VPTERNLOGD.
#define XOR3 $0x96
#define CH $0xca
#define MAJ $0xe8

// STEP replaces some lanes of v3, which is V(t-3), with V(t+1). The E lanes of v3 are already
// -E(t-3) - K(t) - W(t), so that all lanes subtract it from v1, whose halves are exchanged.
#define STEP(v0, v1, v2, v3, lanes) \
	VPSHUFD    $0x4e, v1, X12;            \
	VPSUBD     v3, X12, X12;              \
	VMOVDQA    v0, X13;                   \
	VPTERNLOGD CH, v2, v1, LANES_E, X13;  \
	VPTERNLOGD MAJ, v2, v1, LANES_A, X13; \
	VPADDD     X13, X12, X12;             \
	VPRORVD    X16, v0, X13;              \
	VPRORVD    X17, v0, X14;              \
	VPRORVD    X18, v0, X15;              \
	VPTERNLOGD XOR3, X15, X14, X13;       \
	VPADDD     X13, X12, lanes, v3

// ROUND is a step with the constant and the words at an offset of R10.
#define ROUND(offset, v0, v1, v2, v3, lanes) \
	VMOVQ  (offset)(R10), X12;   \
	VPSUBD v3, X12, LANES_E, v3; \
	STEP(v0, v1, v2, v3, lanes)

// FOUR does steps 4i to 4i+3 of the first block (half is 0) or the next (16). The first two
// of them change only the lanes given.
#define FOUR(i, half, lanes) \
	ROUND((64*i+half), X3, X2, X1, X0, lanes);        \
	ROUND((64*i+half+8), X0, X3, X2, X1, lanes);      \
	ROUND((64*i+half+32), X1, X0, X3, X2, LANES_ALL); \
	ROUND((64*i+half+40), X2, X1, X0, X3, LANES_ALL)

// KEEP stores words 2i and 2i+1 for their rounds.
#define KEEP(i, w) \
	VBROADCASTI128 (1024+16*i)(R10), Y12; \
	VPSUBD         w, Y12, Y12;           \
	VMOVDQA        Y12, (32*i)(R10)

// LOAD reads words 4i to 4i+3 of two blocks of a message.
#define LOAD(i, message, x, y) \
	VMOVDQU        (16*i)(message), x;              \
	VINSERTI128    $1, (16*i)(message)(R9*1), y, y; \
	VBROADCASTI128 ·bigEndian(SB), Y15;             \
	VPSHUFB        Y15, y, y

// SIGMA adds σ0 or σ1 of x to w.
#define SIGMA(r1, r2, shift, x, w) \
	VPRORD     $r1, x, Y13;         \
	VPRORD     $r2, x, Y14;         \
	VPSRLD     $shift, x, Y15;      \
	VPTERNLOGD XOR3, Y15, Y14, Y13; \
	VPADDD     Y13, w, w

// EXTEND replaces the oldest two words of the schedules, w0, with the next two.
#define EXTEND(w0, w1, w4, w5, w7) \
	VPALIGNR $8, w0, w1, Y12; \
	SIGMA(7, 18, 3, Y12, w0); \
	VPALIGNR $8, w4, w5, Y12; \
	VPADDD   Y12, w0, w0;     \
	SIGMA(17, 19, 10, w7, w0)

// READ makes words 4i to 4i+3 of the schedules from the messages.
#define READ(i, w0, w1) \
	LOAD(i, SI, X13, Y13);   \
	LOAD(i, DI, X14, Y14);   \
	VPUNPCKLDQ Y14, Y13, w0; \
	VPUNPCKHDQ Y14, Y13, w1; \
	KEEP((2*i), w0);         \
	KEEP((2*i+1), w1)

// AHEAD does FOUR for the first block, and makes the words that are needed 16 steps later.
#define AHEAD(i, lanes, w0, w1, w2, w4, w5, w6, w7) \
	FOUR(i, 0, lanes);          \
	EXTEND(w0, w1, w4, w5, w7); \
	KEEP((2*i+8), w0);          \
	EXTEND(w1, w2, w5, w6, w0); \
	KEEP((2*i+9), w1)

#define SIXTEEN_AHEAD(i, lanes) \
	AHEAD((i+0), lanes, Y4, Y5, Y6, Y8, Y9, Y10, Y11);     \
	AHEAD((i+1), LANES_ALL, Y6, Y7, Y8, Y10, Y11, Y4, Y5); \
	AHEAD((i+2), LANES_ALL, Y8, Y9, Y10, Y4, Y5, Y6, Y7);  \
	AHEAD((i+3), LANES_ALL, Y10, Y11, Y4, Y6, Y7, Y8, Y9)

#define SIXTEEN(i, half, lanes) \
	FOUR((i+0), half, lanes);     \
	FOUR((i+1), half, LANES_ALL); \
	FOUR((i+2), half, LANES_ALL); \
	FOUR((i+3), half, LANES_ALL)

#define BEGIN_BLOCK \
	VMOVDQA32 X0, X20; \
	VMOVDQA32 X1, X21; \
	VMOVDQA32 X2, X22; \
	VMOVDQA32 X3, X23

#define END_BLOCK \
	STEP(X3, X2, X1, X0, LANES_A); \
	STEP(X0, X3, X2, X1, LANES_A); \
	VPADDD X20, X0, X0;            \
	VPADDD X21, X1, X1;            \
	VPADDD X22, X2, X2;            \
	VPADDD X23, X3, X3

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
TEXT ·compressInLanes(SB), 0, $1568-40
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
	LEAQ 31(SP), R10
	ANDQ $~31, R10
	MOVL $64, R9
	XORL R8, R8
	VPXOR X13, X13, X13

constants:
	VMOVQ   (DX)(R8*1), X12
	VPSHUFD $0x50, X12, X12
	VPSUBD  X12, X13, X12
	VMOVDQA X12, 1024(R10)(R8*2)
	ADDL    $8, R8
	CMPL    R8, $256
	JB      constants

pair:
	CMPQ CX, $1
	JNE  first
	XORL R9, R9

first:
	READ(0, Y4, Y5)
	READ(1, Y6, Y7)
	READ(2, Y8, Y9)
	READ(3, Y10, Y11)
	BEGIN_BLOCK
	SIXTEEN_AHEAD(0, LANES_E)
	SIXTEEN_AHEAD(4, LANES_ALL)
	SIXTEEN_AHEAD(8, LANES_ALL)
	SIXTEEN(12, 0, LANES_ALL)
	END_BLOCK
	DECQ CX
	JZ   done

	BEGIN_BLOCK
	SIXTEEN(0, 16, LANES_E)
	SIXTEEN(4, 16, LANES_ALL)
	SIXTEEN(8, 16, LANES_ALL)
	SIXTEEN(12, 16, LANES_ALL)
	END_BLOCK
	ADDQ $128, SI
	ADDQ $128, DI
	DECQ CX
	JNZ  pair

done:
	PUT(4, 2, X0)
	PUT(5, 3, X1)
	PUT(0, 6, X2)
	PUT(1, 7, X3)
	VZEROUPPER
	RET
