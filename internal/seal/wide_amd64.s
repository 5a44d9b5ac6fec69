//go:build !purego

#include "textflag.h"

// func subWord(w uint32) uint32
TEXT ·subWord(SB), NOSPLIT, $0-12
	MOVL             w+0(FP), AX
	VPINSRD          $1, AX, X0, X0
	VAESKEYGENASSIST $0, X0, X0     // its first word is the S-box of the second
	VMOVD            X0, AX
	MOVL             AX, ret+8(FP)
	RET

// A shuffle that reverses the bytes of a block, so that its counter can be added to.
DATA reverse<>+0(SB)/8, $0x08090a0b0c0d0e0f
DATA reverse<>+8(SB)/8, $0x0001020304050607
GLOBL reverse<>(SB), RODATA|NOPTR, $16

// Two reversed blocks, with the counters 0 and 1.
DATA zeroOne<>+16(SB)/4, $1
GLOBL zeroOne<>(SB), RODATA|NOPTR, $32

#define KEY Y8
#define COUNTERS Y9
#define REVERSE Y10
#define TWOS Y11

// NEXT puts the next two counter blocks into y.
#define NEXT(y) \
	VPSHUFB REVERSE, COUNTERS, y; \
	VPADDD  TWOS, COUNTERS, COUNTERS

// ROUND applies op to all blocks, with the key of round n.
#define ROUND(op, n) \
	VBROADCASTI128 (16*n)(AX), KEY; \
	op KEY, Y0, Y0; op KEY, Y1, Y1; op KEY, Y2, Y2; op KEY, Y3, Y3; \
	op KEY, Y4, Y4; op KEY, Y5, Y5; op KEY, Y6, Y6; op KEY, Y7, Y7

// OUT decrypts the nth two blocks with the key stream in y.
#define OUT(y, n) \
	VPXOR   (32*n)(SI), y, y; \
	VMOVDQU y, (32*n)(DI)

// func xorSteps(keys *roundKeys, counter *[aes.BlockSize]byte, dst, src *byte, steps int)
TEXT ·xorSteps(SB), NOSPLIT, $0-40
	MOVQ keys+0(FP), AX
	MOVQ counter+8(FP), BX
	MOVQ dst+16(FP), DI
	MOVQ src+24(FP), SI
	MOVQ steps+32(FP), CX

	VBROADCASTI128 reverse<>(SB), REVERSE
	VBROADCASTI128 (BX), COUNTERS
	VPSHUFB        REVERSE, COUNTERS, COUNTERS
	VPADDD         zeroOne<>(SB), COUNTERS, COUNTERS
	VBROADCASTI128 zeroOne<>+16(SB), TWOS
	VPADDD         TWOS, TWOS, TWOS

step:
	NEXT(Y0); NEXT(Y1); NEXT(Y2); NEXT(Y3); NEXT(Y4); NEXT(Y5); NEXT(Y6); NEXT(Y7)
	ROUND(VPXOR, 0)
	ROUND(VAESENC, 1); ROUND(VAESENC, 2); ROUND(VAESENC, 3); ROUND(VAESENC, 4); ROUND(VAESENC, 5)
	ROUND(VAESENC, 6); ROUND(VAESENC, 7); ROUND(VAESENC, 8); ROUND(VAESENC, 9); ROUND(VAESENC, 10)
	ROUND(VAESENC, 11); ROUND(VAESENC, 12); ROUND(VAESENC, 13)
	ROUND(VAESENCLAST, 14)
	OUT(Y0, 0); OUT(Y1, 1); OUT(Y2, 2); OUT(Y3, 3); OUT(Y4, 4); OUT(Y5, 5); OUT(Y6, 6); OUT(Y7, 7)
	ADDQ $256, SI
	ADDQ $256, DI
	DECQ CX
	JNZ  step

	VZEROUPPER
	RET
