package parse

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"testing"
)

func TestSizes(t *testing.T) {
	for text, want := range map[string]int64{
		"0": 0, "4096": 4096, "12 B": 12, "12 bytes": 12, "10K": 10_000, "10kb": 10_000, "10Ki": 10 << 10, "10 GiB": 10 << 30,
		"1.5G": 1_500_000_000, "1,5K": 1500, "0,500K": 500, "1.500K": 1500, ".5K": 500, "5.K": 5000, "1234,567K": 1_234_567,
		"1,500.5K": 1_500_500, "1.500,5K": 1_500_500, "1,000,000": 1e6, "1 500 MB": 1500e6, "1.1KiB": 1126,
		"2 gigabytes": 2e9, "1 Mebibyte": 1 << 20, "7EiB": 7 << 60, "9223372036854775807": 1<<63 - 1,
	} {
		if got, err := Size(text, Decimal); got != want || err != nil {
			t.Errorf("%q is %d, %v; want %d", text, got, err, want)
		}
	}
	for text, want := range map[string]int64{"10M": 10 << 20, "1.5g": 3 << 29, "10MB": 10e6, "10MiB": 10 << 20} {
		if got, err := Size(text, Binary); got != want || err != nil {
			t.Errorf("binary %q is %d, %v; want %d", text, got, err, want)
		}
	}
	for _, text := range []string{"", "K", "-1", "1.5", "1e6", "10 Mbit", "10Ks", "8EiB", "1,2,3K", "1 5K", "ten"} {
		if got, err := Size(text, Decimal); err == nil {
			t.Errorf("%q was read as %d", text, got)
		}
	}
	for _, text := range []string{"1,500", "1.500", "1,500MB"} {
		_, err := Size(text, Decimal)
		wantAmbiguous(t, text, err, "1.5", "1500")
	}
}

func TestEverySpellingOfASizeIsTheSame(t *testing.T) {
	random := rand.New(rand.NewPCG(2, 2))
	for range 1000 {
		hundredths, power := random.Int64N(1e5), random.IntN(4)
		suffix, kilo := pick(random, "", "B", "b"), int64(1000)
		if random.IntN(2) == 0 {
			suffix, kilo = pick(random, "i", "iB", "IB"), 1024
		}
		want := hundredths
		for range power + 1 {
			want *= kilo
		}
		text := fmt.Sprintf("%d%s%02d%s%c%s", hundredths/100, pick(random, ".", ","), hundredths%100,
			pick(random, "", " ", "\u00a0"), pick(random, "KMGT", "kmgt")[power], suffix)
		if got, err := Size(text, Decimal); got != want/100 || err != nil {
			t.Fatalf("%q is %d, %v; want %d", text, got, err, want/100)
		}
	}
}

func FuzzSize(f *testing.F) {
	for _, seed := range []string{"10GiB", "1,5K", "1.000.000,5 mb"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		n, err := Size(text, Binary)
		if err != nil {
			return
		}
		if again, err := Size(strconv.FormatInt(n, 10), Binary); again != n || err != nil {
			t.Errorf("%q is %d, which is %d, %v", text, n, again, err)
		}
	})
}
