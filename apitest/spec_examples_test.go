package apitest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// specExample is an example of an operation in docs/reference/objects.md: its code, and
// the result that it prints.
type specExample struct {
	operation, title string
	run              func(db *stardust.DB, show func(result any)) error
	result           string
}

// TestSpecExamples runs every example on a new database and
// compares the result byte for byte.
func TestSpecExamples(t *testing.T) {
	need.Also32Bit(t)
	for _, example := range specExamples() {
		t.Run(example.operation, func(t *testing.T) {
			db := open(t)
			shown := ""
			err := example.run(db, func(result any) { shown = show(t, result) })
			if err != nil {
				t.Fatalf("%s: %v", example.title, err)
			}
			if shown != example.result {
				t.Errorf("%s: got\n%s\nwant\n%s", example.title, shown, example.result)
			}
		})
	}
}

// show prints a result with two spaces a level.
func show(t *testing.T, result any) string {
	t.Helper()
	document, ok := result.(*stardust.Document)
	if !ok {
		return fmt.Sprint(result)
	}
	text, err := document.Indent()
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSuffix(string(text), "\n")
}

func specExamples() []specExample {
	return []specExample{
		{
			"Get", "Read the record of a file",
			specGet,
			`{
  "entity": 1,
  "parent": 0,
  "revision": 2,
  "name": "hello.txt",
  "kind": "file",
  "size": 14,
  "digest": {
    "#sha256": "95e84da38cbefdf3f9f6ef02201074c73124f7cf2025d3e1d69e591a410856fb"
  }
}`,
		},
		{
			"Lookup", "Find a child of the root by name",
			specLookup,
			`{
  "entity": 1,
  "parent": 0,
  "revision": 2,
  "name": "notes",
  "kind": "directory"
}`,
		},
		{
			"Children", "List the root directory",
			specChildren,
			`[
  {
    "entity": 2,
    "parent": 0,
    "revision": 3,
    "name": "drafts",
    "kind": "directory"
  },
  {
    "entity": 1,
    "parent": 0,
    "revision": 3,
    "name": "notes",
    "kind": "directory"
  }
]`,
		},
		{
			"Path", "Read the path of a nested directory",
			specPath,
			`[
  "notes",
  "drafts"
]`,
		},
		{
			"Files", "Find the files that hold a payload",
			specFiles,
			`[
  1,
  2
]`,
		},
		{
			"Manifest", "Read the manifest of a published payload",
			specManifest,
			`{
  "digest": {
    "#sha256": "95e84da38cbefdf3f9f6ef02201074c73124f7cf2025d3e1d69e591a410856fb"
  },
  "size": 14,
  "chunks": [
    {
      "digest": {
        "#sha256": "95e84da38cbefdf3f9f6ef02201074c73124f7cf2025d3e1d69e591a410856fb"
      },
      "size": 14
    }
  ]
}`,
		},
		{
			"Create", "Create a directory and a file in one commit",
			specCreate,
			`[
  {
    "entity": 1,
    "parent": 0,
    "revision": 3,
    "name": "notes",
    "kind": "directory"
  },
  {
    "entity": 2,
    "parent": 1,
    "revision": 3,
    "name": "hello.txt",
    "kind": "file",
    "size": 14,
    "digest": {
      "#sha256": "95e84da38cbefdf3f9f6ef02201074c73124f7cf2025d3e1d69e591a410856fb"
    }
  }
]`,
		},
		{
			"Update", "Point a file at a new payload",
			specUpdate,
			`{
  "entity": 1,
  "parent": 0,
  "revision": 3,
  "name": "hello.txt",
  "kind": "file",
  "size": 13,
  "digest": {
    "#sha256": "2b6d3a4299dac5900171112d4fd569b48e54711d8937f6ff5ca00528d47afad2"
  }
}`,
		},
		{
			"Move", "Move a directory into another",
			specMove,
			`{
  "entity": 2,
  "parent": 1,
  "revision": 4,
  "name": "archive",
  "kind": "directory"
}`,
		},
		{
			"Remove", "Remove an empty directory",
			specRemove,
			``,
		},
		{
			"Upload", "Upload a payload and publish it",
			specUpload,
			`{
  "digest": {
    "#sha256": "95e84da38cbefdf3f9f6ef02201074c73124f7cf2025d3e1d69e591a410856fb"
  },
  "size": 14,
  "deduplicated": false
}`,
		},
		{
			"Open", "Read a byte range of a payload",
			specOpen,
			`7`,
		},
	}
}
