// Package stardust is a database for files. It keeps a tree of files and directories in a single file, with their
// attributes and their history. Each write is an atomic, durable commit, equal content is stored once, and every earlier
// version stays readable.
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
// Each file can have [Attributes], which are named values as in JSON. [Tree.Find] searches them, and needs no
// schema or declared index:
//
//	if _, err := tree.Patch("/hello.txt", stardust.Attributes{"owner": "ada", "year": 2026}, nil); err != nil {
//		return err
//	}
//	filter := stardust.Filter{"owner": "ada", "year": stardust.Filter{"$gte": 2020}}
//	for match, err := range tree.Find("/", filter, nil) {
//		if err != nil {
//			return err
//		}
//		fmt.Println(match.Path, match.Attributes.Map()["year"])
//	}
//
// # The three types to know
//
//   - A [DB] is an open database file. It has the calls that concern the whole file, such as backups and retention.
//   - Its [Tree] reads and writes files. Most programs need little else.
//   - A [Batch] is a transaction, which changes several files in one commit.
//
// All three may be used by many goroutines. Each lists its calls by task. Package
// [github.com/stardustdb/stardust/history] undoes, restores, branches and merges, and package
// [github.com/stardustdb/stardust/bucketdb] keeps a database in a bucket.
//
// # Words
//
//   - A node is a file or a directory, and its [Record] describes it. Its entity is a number that stays the same when the
//     node is renamed.
//   - A revision is the number of a [Commit]. A [Snapshot] reads the tree as it was at a revision.
//   - A payload is a file's content, which is identified by its SHA-256 [Digest].
//   - A [Document] is a JSON value that a call returns, such as a file's attributes.
//
// # Errors
//
// A failed call returns an [Error], whose [Status] says why it failed. errors.Is matches a status, such as
// [StatusNotFound], and the errors of io/fs. A code, such as [CodeStaleRevision], tells errors of one status apart.
//
// # Caveats
//
//   - Deleting or replacing a file frees no space. Every version stays until [DB.Forget] or [Options.Maintain] drops it.
//   - Each write waits for the disk. Store many files in one Batch, or from several goroutines.
//   - An open database has a write-ahead log beside its file. Copy a database with [DB.Backup], or after Close.
//   - Without [Options.Shared], one process writes a file at a time. Others may read it meanwhile.
//   - Unlike OpenTree, [Open] gives a database no tree unless its options enable the objects plugin.
package stardust
