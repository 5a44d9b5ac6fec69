package importer

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/internal/base/treepath"
)

// pastOf reads runs such as "C:\a D:\b > /pc/a /pc/b", the newest first. A name with a dot is a file.
func pastOf(runs ...string) (past Past) {
	var present []string
	for _, run := range runs {
		sources, destinations, _ := strings.Cut(run, ">")
		past.Runs = append(past.Runs, PastRun{strings.Fields(sources), strings.Fields(destinations)})
		present = append(present, strings.Fields(destinations)...)
	}
	past.Look = func(treePath string) (exists, isFile bool) {
		isFile = strings.Contains(path.Base(treePath), ".")
		return isFile || slices.ContainsFunc(present, func(p string) bool { return treepath.Within(p, treePath) }), isFile
	}
	return past
}

func TestADriveIsAddedToAPathOnlyWhereItMustBe(t *testing.T) {
	for name, test := range map[string]struct {
		past                      Past
		sources, paths, protected string
	}{
		"one drive":                    {pastOf(), `C:\Users`, "/pc/Users", ""},
		"two that do not meet":         {pastOf(), `C:\Users D:\data`, "/pc/Users /pc/data", ""},
		"two that meet":                {pastOf(), `C:\data d:\data\x`, "/pc/C/data /pc/D/data/x", ""},
		"a share":                      {pastOf(`C:\data > /pc/data`), `\\nas\home\data`, "/pc/NAS/HOME/data", ""},
		"a long path":                  {pastOf(`C:\data > /pc/data`), `\\?\C:\data`, "/pc/data", ""},
		"a job of two drives":          {pastOf(`C:\Users D:\data > /pc/Users /pc/data`), `C:\Users D:\data C:\data`, "/pc/Users /pc/data /pc/C/data", ""},
		"two jobs that shared a path":  {pastOf(`D:\data > /pc/data`, `C:\data > /pc/data`), `C:\data`, "/pc/C/data", ""},
		"a job around another":         {pastOf(`Q:\ > /pc`, `C:\Users > /pc/Users`), `Q:\`, "/pc", "pc/Users"},
		"a job within another":         {pastOf(`Q:\ > /pc`, `C:\Users > /pc/Users`), `C:\Users`, "/pc/Users", ""},
		"a job that named its path":    {pastOf(`C:\x > /pc/data`), `D:\data`, "/pc/D/data", ""},
		"a drive that has a directory": {pastOf(`C:\ Q:\ > /pc /pc/Q`), `Q:\`, "/pc/Q", ""},
		"files of one name":            {pastOf(`C:\a.txt > /pc`), `D:\a.txt D:\b.txt`, "/pc/D/a.txt /pc/b.txt", ""},
		"a job of another system":      {pastOf(`/data > /pc/data`), `D:\data`, "/pc/data", ""},
	} {
		sources, _ := Under("pc", strings.Fields(test.sources)) // they need not exist
		layout := LayOutDrives(sources, test.past)
		var paths []string
		for _, s := range sources {
			paths = append(paths, s.Path)
		}
		if strings.Join(paths, " ") != test.paths || strings.Join(layout.Protected, " ") != test.protected {
			t.Errorf("%s: %q, sparing %q; want %q, sparing %q", name, paths, layout.Protected, test.paths, test.protected)
		}
	}
}

func TestAJobOfMoreSourcesThanARunRecordsKeepsItsPaths(t *testing.T) {
	var locals []string
	for i := range maxRecordedSources {
		locals = append(locals, fmt.Sprint(`C:\homes\`, i))
	}
	past := pastOf(strings.Join(locals, " ") + " > /pc/data /pc/homes")
	sources, _ := Under("pc", append(locals, `D:\data`))
	LayOutDrives(sources, past)
	if sources[maxRecordedSources].Path != "/pc/data" {
		t.Errorf("the last source has moved to %s", sources[maxRecordedSources].Path)
	}
}
