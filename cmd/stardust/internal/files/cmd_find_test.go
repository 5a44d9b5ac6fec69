package files

import (
	"cmp"
	"math"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/nodes"
)

func isFound(t *testing.T, c *findConditions, path string, r *stardust.Record) bool {
	t.Helper()
	query, err := nodes.ParseQuery(&c.options)
	if err != nil {
		t.Fatal(err)
	}
	found, err := query.Matches("", path, r, nil)
	if err != nil {
		t.Fatal(err)
	}
	return found
}

func TestSizesOfFind(t *testing.T) {
	for _, test := range []struct {
		text  string
		order int
		bytes int64
		bad   bool
	}{
		{text: ""},
		{text: "0"},
		{text: "100", bytes: 100},
		{text: "+1K", order: 1, bytes: 1 << 10},
		{text: "-2m", order: -1, bytes: 2 << 20},
		{text: "3G", bytes: 3 << 30},
		{text: "+4T", order: 1, bytes: 4 << 40},
		{text: "9223372036854775807", bytes: 1<<63 - 1},
		{text: "8388607T", bytes: 8388607 << 40},
		{text: "8388608T", bad: true},
		{text: "9223372036854775808", bad: true},
		{text: "+", bad: true},
		{text: "K", bad: true},
		{text: "-K", bad: true},
		{text: "--1", bad: true},
		{text: "+1.5M", order: 1, bytes: 3 << 19},
		{text: "1KB", bytes: 1000},
		{text: "1k ", bytes: 1024},
		{text: "1,500", bad: true},
	} {
		c := findConditions{size: test.text}
		err := c.check()
		if (err != nil) != test.bad {
			t.Errorf("%q: %v", test.text, err)
		}
		if err != nil || test.text == "" {
			continue
		}
		for _, size := range []int64{max(test.bytes-1, 0), test.bytes, min(test.bytes, math.MaxInt64-1) + 1} {
			if isFound(t, &c, "f", &stardust.Record{Kind: stardust.KindFile, Size: size, Revision: 1}) != (cmp.Compare(size, test.bytes) == test.order) {
				t.Errorf("%q is wrong about %d bytes", test.text, size)
			}
		}
	}
}

func TestFindNeedsEveryCondition(t *testing.T) {
	type options = stardust.FindOptions
	file := stardust.Record{Name: "Photo.JPG", Kind: stardust.KindFile, Size: 2048, Revision: 7}
	directory := stardust.Record{Name: "photos", Kind: stardust.KindDirectory, Revision: 3}
	for _, test := range []struct {
		c               findConditions
		file, directory bool
	}{
		{findConditions{}, true, true},
		{findConditions{options: options{Name: "*.JPG"}}, true, false},
		{findConditions{options: options{Name: "*.jpg"}}, false, false},
		{findConditions{options: options{IName: "PHOTO*"}}, true, true},
		{findConditions{options: options{IName: "*.{png,jpg}"}}, true, false},
		{findConditions{options: options{Path: "/a/*"}}, true, true},
		{findConditions{options: options{Path: "/**/Photo.*"}}, true, false},
		{findConditions{options: options{Path: "/*"}}, false, false},
		{findConditions{kind: "f"}, true, false},
		{findConditions{kind: "directory"}, false, true},
		{findConditions{size: "2K"}, true, false},
		{findConditions{size: "+2K"}, false, false},
		{findConditions{size: "-1M"}, true, false},
		{findConditions{size: "-1M", options: options{Name: "x"}}, false, false},
		{findConditions{options: options{Since: 3}}, true, false},
		{findConditions{options: options{Since: 7}}, false, false},
	} {
		if err := test.c.check(); err != nil {
			t.Fatal(err)
		}
		if got := isFound(t, &test.c, "a/Photo.JPG", &file); got != test.file {
			t.Errorf("%+v of the file: %v", test.c, got)
		}
		if got := isFound(t, &test.c, "a/photos", &directory); got != test.directory {
			t.Errorf("%+v of the directory: %v", test.c, got)
		}
	}
}
