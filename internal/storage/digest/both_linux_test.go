package digest_test

import (
	"crypto/sha256"
	"os"
	"syscall"
	"testing"

	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

// Assembly has no bounds checks, and loads two blocks at a time. A read past the end is a fault here.
func TestHashingReadsNothingBeyondTheMessages(t *testing.T) {
	page := os.Getpagesize()
	memory, err := syscall.Mmap(-1, 0, 2*page, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_PRIVATE|syscall.MAP_ANON)
	if err != nil {
		t.Fatal(err)
	}
	defer syscall.Munmap(memory) //nolint:errcheck // it was just mapped
	if err := syscall.Mprotect(memory[page:], syscall.PROT_NONE); err != nil {
		t.Fatal(err)
	}
	copy(memory, noise.Bytes(1, page))
	for from := 0; from < page; from += sha256.BlockSize {
		message := memory[from:page]
		a, b := sha256.New(), sha256.New()
		digest.WriteBoth(a, message, b, message)
		if want := sha256.Sum256(message); digest.Digest(a.Sum(nil)) != want || digest.Digest(b.Sum(nil)) != want {
			t.Errorf("wrong digests of %d bytes", len(message))
		}
	}
}
