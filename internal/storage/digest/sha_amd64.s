//go:build !purego

#include "textflag.h"

// SHA-256's compression function (FIPS 180-4, section 6.2.2) for two messages at once.
//
//              data  state     the last 16 words of the schedule
//	first   SI    X1, X2    X3 to X6
//	second  DI    X7, X8    X9 to X12
//
// SHA256RNDS2 takes its words from X0. X13 is scratch, X14 swaps bytes, and DX points to
// the round constants.

// LOAD reads four words of a block.
#define LOAD(i, data, w) \
	VMOVDQU (16*i)(data), w; \
	VPSHUFB X14, w, w

// EXTEND replaces the oldest four words of a schedule, w0, with the next four.
#define EXTEND(w0, w1, w2, w3) \
	SHA256MSG1 w1, w0;          \
	VPALIGNR   $4, w2, w3, X13; \
	VPADDD     X13, w0, w0;     \
	SHA256MSG2 w3, w0

// ROUNDS does rounds 4i to 4i+3.
#define ROUNDS(i, w, abef, cdgh) \
	VPADDD      (16*i)(DX), w, X0; \
	SHA256RNDS2 X0, abef, cdgh;    \
	VPSHUFD     $0x0e, X0, X0;     \
	SHA256RNDS2 X0, cdgh, abef

#define EARLY(i, v, w) \
	LOAD(i, SI, v);       \
	LOAD(i, DI, w);       \
	ROUNDS(i, v, X1, X2); \
	ROUNDS(i, w, X7, X8)

#define LATER(i, v0, v1, v2, v3, w0, w1, w2, w3) \
	EXTEND(v0, v1, v2, v3); \
	EXTEND(w0, w1, w2, w3); \
	ROUNDS(i, v0, X1, X2);  \
	ROUNDS(i, w0, X7, X8)

#define SIXTEEN(i) \
	LATER((i+0), X3, X4, X5, X6, X9, X10, X11, X12); \
	LATER((i+1), X4, X5, X6, X3, X10, X11, X12, X9); \
	LATER((i+2), X5, X6, X3, X4, X11, X12, X9, X10); \
	LATER((i+3), X6, X3, X4, X5, X12, X9, X10, X11)

// KEEP adds half of the state from before the block, and stores the sum.
#define KEEP(half, place) \
	VPADDD  place, half, half; \
	VMOVDQU half, place

// func compressBySHA(a, b *[8]uint32, x, y *byte, blocks int)
TEXT ·compressBySHA(SB), NOSPLIT, $0-40
	MOVQ    a+0(FP), AX
	MOVQ    b+8(FP), BX
	MOVQ    x+16(FP), SI
	MOVQ    y+24(FP), DI
	MOVQ    blocks+32(FP), CX
	LEAQ    ·roundConstants(SB), DX
	VMOVDQU ·bigEndian(SB), X14
	VMOVDQU 0(AX), X1
	VMOVDQU 16(AX), X2
	VMOVDQU 0(BX), X7
	VMOVDQU 16(BX), X8

block:
	EARLY(0, X3, X9)
	EARLY(1, X4, X10)
	EARLY(2, X5, X11)
	EARLY(3, X6, X12)
	SIXTEEN(4)
	SIXTEEN(8)
	SIXTEEN(12)
	KEEP(X1, 0(AX))
	KEEP(X2, 16(AX))
	KEEP(X7, 0(BX))
	KEEP(X8, 16(BX))
	ADDQ $64, SI
	ADDQ $64, DI
	DECQ CX
	JNZ  block
	RET

DATA ·bigEndian+0(SB)/8, $0x0405060700010203
DATA ·bigEndian+8(SB)/8, $0x0c0d0e0f08090a0b
GLOBL ·bigEndian(SB), RODATA|NOPTR, $16
