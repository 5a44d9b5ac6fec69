// Package stardust is an object database in one file: immutable payloads
// addressed by their SHA-256, and a tree of files and directories that names
// them. Payloads are cut into content-defined chunks that are stored once,
// every write is an atomic commit with a revision, and every earlier version
// stays readable.
//
//	db, tree, err := stardust.OpenTree("notes.stardust", nil)
//	if err != nil {
//		return err
//	}
//	defer db.Close()
//	if _, err := tree.WriteFile("/hello.txt", []byte("Hello"), nil); err != nil {
//		return err
//	}
//	text, err := tree.ReadFile("/hello.txt")
//
// Each file can have attributes, which are named values as in JSON. [Tree.Find] searches them, and needs no
// schema or declared index:
//
//	attributes, err := stardust.Parse([]byte(`{"owner": "ada", "year": 2026}`), stardust.JSON)
//	if err != nil {
//		return err
//	}
//	if _, err := tree.Patch("/hello.txt", attributes, nil); err != nil {
//		return err
//	}
//	filter := stardust.Filter{"owner": "ada", "year": stardust.Filter{"$gte": 2020}}
//	for match, err := range tree.Find("/", filter, nil) {
//		if err != nil {
//			return err
//		}
//		fmt.Println(match.Path)
//	}
//
// # Calls by task
//
//   - Open a database: [OpenTree], with [Options.Shared] for several processes.
//   - Write a file: [Tree.WriteFile], or [Tree.Put] from a reader.
//   - Read a file: [Tree.ReadFile], [Tree.OpenFile], or [Tree.FS] for io/fs and net/http.
//   - Inspect the tree: [Tree.Stat], [Tree.List], [Tree.Walk].
//   - Organize the tree: [Tree.Mkdir], [Tree.Rename], [Tree.Delete].
//   - Set attributes: [PutOptions.Attributes], [Tree.Patch].
//   - Query attributes: [Tree.Find], [Tree.Count], [Tree.Facets].
//   - Change several files at once: [Tree.Atomically].
//   - Read the past: [DB.AsOf].
//   - Undo, restore, branch and merge: [github.com/stardustdb/stardust/history].
//   - Copy directories in and out: [Tree.Import], [Tree.Export].
//   - Reclaim space: [DB.Forget] and [DB.Compact], or [DB.Maintain].
//   - Back up and verify: [DB.Backup], [DB.Check].
//
// # Caveats
//
//   - Deleting or replacing a file frees no space. Every version stays until it is forgotten.
//   - Each write waits for the disk. Store many files in one [Batch], or from several goroutines.
//   - Keep slow uploads out of transactions: other writers wait until Atomically returns.
//     Store the content first with [Tree.Publish], and name it with [Batch.PutPublished].
//   - An open database has a write-ahead log beside its file. Copy a database with Backup, or after Close.
//   - Without Options.Shared, one process writes a file at a time. Others may read it meanwhile.
//   - [Open] gives a database no tree unless its options enable the objects plugin.
//   - [DB.Run] only groups commits for the history. It is not a transaction.
//
// # Main types
//
//   - A [DB] is an open database file.
//   - A [Tree] is the API for its files, directories and payloads: a
//     [Record] describes a file or directory, an [Upload] writes a payload and
//     a [Reader] reads one.
//   - [Objects] are the same operations with a [Document] wherever a Tree has
//     Go values, as docs/reference/objects.md defines them. A [PluginStream] is
//     their form of an upload or a reader. [Parse] makes a document from DUST or JSON.
//   - A [Snapshot] reads the tree as it was at a revision; a [Transaction] is
//     what one commit wrote.
//   - An [Error] carries the [Status] that says why a call failed.
//
// Twelve operations have the same names in Tree and Objects: Get, Lookup,
// Children, Path, Files, Manifest, Create, Update, Move, Remove, Upload and
// Open. Go programs use the Tree, which adds what Go expects, such as Put, Walk
// and FS; documents are for requests and results that travel as text.
//
// A DB, its Tree and its Objects may be used by many goroutines.
package stardust
