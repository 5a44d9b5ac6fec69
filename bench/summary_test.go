package main

import (
	"os"
	"path/filepath"
	"testing"
)

func TestTheREADMEAndItsChartHaveTheFiguresOfThePage(t *testing.T) {
	files, err := summarize("..")
	if err != nil {
		t.Fatal(err)
	}
	for path, want := range files {
		got, err := os.ReadFile(filepath.Join("..", path))
		if err != nil || string(got) != want {
			t.Errorf("%s is out of date; run go run ./bench -summary (%v)", path, err)
		}
	}
}

func TestAHeadlineIsComparedWithItsFastestPeer(t *testing.T) {
	const page = "| other | ours | a |\n| --- | --- | --- |\n| read | 9 | 9 |\n\n| ms | ours | a | b |\n| --- | --- | --- | --- |\n| read | 1,500 (7) | 30; 1 | 20 |\n"
	got, err := headline{"Read", "ms", "read", 1e-3, "ours", []string{"a", "b"}, ""}.compare(page)
	if want := (comparison{"Read", "b", 1.5, 0.02}); err != nil || got != want {
		t.Errorf("%+v, %v", got, err)
	}
	if _, err := (headline{table: "ms", row: "write", ours: "ours"}).compare(page); err == nil {
		t.Error("a missing row was found")
	}
}
