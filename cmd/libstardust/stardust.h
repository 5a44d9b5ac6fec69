/*
 * stardust.h - the Stardust object database for C and whatever calls C.
 *
 * A database is one file: immutable payloads under their SHA-256, and a tree of
 * files and directories that names them. docs/c.md is a guide with a complete
 * program; docs/reference/objects.md says what each operation takes, returns
 * and refuses.
 *
 * Handles. Databases, documents, streams and so on are numbers, and 0 is none.
 * Each is valid from the call that gives it to the one that ends it, which its
 * type names below. A number is never given twice. A handle that ended makes a
 * call return STARDUST_CLOSED; 0, a handle of another kind, or a number that the
 * library never gave, STARDUST_INVALID_ARGUMENT. Neither does any harm. There are
 * at most 1<<28 at a time: after that calls return STARDUST_OUT_OF_MEMORY.
 *
 * Results. What can fail returns a stardust_result. 0 is success with nothing
 * more to say. Any other is a success with a document, a failure, or both (a
 * report of how far a failed call came): ask stardust_result_error, take the
 * document with stardust_result_take_document, and end the result with
 * stardust_result_release, which 0 doesn't need but bears.
 *
 * Memory. What a call takes is borrowed until it returns: the library keeps no
 * pointer of the caller's. Text that the library gives stays the library's, and
 * lasts as long as the handle that it was asked of. There is nothing to free().
 *
 * Strings end with a NUL byte. Paths of the operating system are its bytes; all
 * other text is UTF-8. A NULL where a pointer is required is
 * STARDUST_INVALID_ARGUMENT.
 *
 * Outputs. A call that fails leaves what its out pointers point to as it was,
 * unless its comment says otherwise.
 *
 * Threads. Every function may be called from any thread, at any time, also with
 * handles that other threads use or end at that moment: a call then does its
 * work or returns STARDUST_CLOSED. What callers must see to is the life of their
 * own buffers, and that text isn't read after another thread ended its handle.
 * The library runs threads of its own from the moment it is loaded. Do not unload it.
 *
 * Fork. Those threads do not survive fork(): the child must not call the library,
 * not even to end a handle, before exec(). The parent goes on as before. On Linux,
 * with /proc, the child lets go of the parent's locks, pins, sockets and temporary
 * files as it begins. Elsewhere it keeps them until it calls exec() or ends, but
 * stardust_db_close frees the database for others even while such a child lives.
 *
 * Signals. The library's threads block the signals that others send, so those
 * reach the program's threads, and sigwait() and signalfd() work. The exceptions
 * are SIGCHLD, SIGPROF, SIGURG and SIGRTMIN: take those with a handler. A handler
 * must not call the library. The library has handlers for SIGSEGV, SIGBUS, SIGFPE,
 * SIGPIPE and SIGURG; one that replaces them must pass on what is not its own.
 *
 * Every handler needs SA_ONSTACK, since it may interrupt Go on a small stack. With
 * glibc on amd64 and arm64, the library makes sigaction() and signal() add that flag,
 * in the whole process. Elsewhere, and in a static program, pass the flag yourself:
 * the library adds it only at a later call. A thread that calls the library gets a
 * signal stack of 1 MiB, unless it has one.
 *
 * If STARDUST_KEEP_SIGNAL_HANDLERS=1 is in the environment at loading, the library adds
 * the flag to no handler. A handler without the flag must then never run on a thread
 * that is inside a call, nor on one of the library's threads.
 */
#ifndef STARDUST_H
#define STARDUST_H

#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

/*
 * The version of this interface. It grows when functions are added; a library
 * with another major part (the version divided by 1000) is not compatible.
 */
#define STARDUST_ABI_VERSION 2001

/* Why a call failed: the statuses of docs/reference/objects.md. */
typedef int32_t stardust_status;
enum {
	STARDUST_OK = 0,
	STARDUST_INVALID_ARGUMENT = 1,  /* the request is malformed or makes no sense */
	STARDUST_NOT_FOUND = 2,         /* what the request names does not exist */
	STARDUST_CONFLICT = 3,          /* another writer was first, or writes are held */
	STARDUST_EVALUATION_FAILED = 4, /* stored bytes are damaged */
	STARDUST_UNAVAILABLE = 5,       /* the database does not offer this */
	STARDUST_CLOSED = 6,            /* the database, stream or document is closed */
	STARDUST_OUT_OF_MEMORY = 7,     /* the memory budget has no room */
	STARDUST_IO = 8,                /* the operating system failed a read or a write */
	STARDUST_CANCELED = 9           /* the call was canceled before it was done */
};

/* How a document is written as text. */
typedef int32_t stardust_format;
enum {
	STARDUST_DUST = 0,         /* relaxed JSON: {name hello.txt under 1} */
	STARDUST_JSON = 1,         /* RFC 8259, on one line */
	STARDUST_JSON_INDENTED = 2 /* JSON over several lines; for output only */
};

/* From where stardust_stream_seek counts. */
typedef int32_t stardust_whence;
enum {
	STARDUST_SEEK_START = 0,
	STARDUST_SEEK_CURRENT = 1,
	STARDUST_SEEK_END = 2
};

/* How a call by path goes about it; combined with |. Each call names those it takes. */
typedef uint32_t stardust_flags;
enum {
	STARDUST_EXCLUSIVE = 1, /* refuse a path that exists: STARDUST_CONFLICT name_taken */
	STARDUST_APPEND = 2,    /* keep a file's content, and write behind it */
	STARDUST_RECURSIVE = 4, /* also the directories above it, or all beneath it */
	STARDUST_DIRECTORY = 8, /* the path must be a directory */
	STARDUST_SHARED = 16,   /* others may write the file during an append */
	STARDUST_IF_EXISTS = 32, /* there need be nothing to remove */
	STARDUST_BACKGROUND = 64, /* writes return a job */
	STARDUST_AT_ONCE = 128,  /* wait for no disk and no other process */
	STARDUST_NAMES = 256,    /* list nothing but names */
	STARDUST_EXACT = 512,    /* also remove what the original lacks */
	STARDUST_IF_FREE = 1024, /* write on this thread unless that would wait for others */
	STARDUST_FORCE = 4096    /* also discard unmerged changes */
};

typedef uint64_t stardust_db;       /* an open database; stardust_db_close */
typedef uint64_t stardust_document; /* an immutable value; stardust_document_release */
typedef uint64_t stardust_stream;   /* an upload or a reader; stardust_stream_close */
typedef uint64_t stardust_snapshot; /* the tree at a revision; stardust_snapshot_release */
typedef uint64_t stardust_batch;    /* a transaction; stardust_batch_release */
typedef uint64_t stardust_retry;    /* a transaction's deadline; stardust_retry_release */
typedef uint64_t stardust_search;   /* a query under way; stardust_search_release */
typedef uint64_t stardust_hold;     /* writes held; stardust_hold_release */
typedef uint64_t stardust_cancel;   /* stops calls; stardust_cancel_release */
typedef uint64_t stardust_result;   /* what a call came to; stardust_result_release */
typedef uint64_t stardust_view;     /* a database, a snapshot or a batch, for calls that read any of them */

enum { STARDUST_KIND_NONE = 0, STARDUST_KIND_FILE = 1, STARDUST_KIND_DIRECTORY = 2, STARDUST_KIND_SYMLINK = 3 /* only from stardust_stat */ };

/* A node without its name: 160 bytes, without padding. Texts are filled up with NUL bytes. */
typedef struct stardust_node {
	int64_t entity, parent, revision, size;
	int64_t seconds;     /* of modified, since 1970 */
	int32_t nanoseconds; /* of that second */
	int32_t kind;
	char digest[72];   /* of a file: 64 hexadecimal digits */
	char modified[40]; /* as stardust_db_stat has it, or empty */
} stardust_node;

/*
 * What went wrong. The strings are never NULL; code and operation may be empty.
 * They last as long as the result, or the callback, that they came with.
 */
typedef struct stardust_error {
	stardust_status status;
	const char *code;      /* tells errors of one status apart, such as "name_taken" */
	const char *operation; /* such as "objects.create" */
	const char *message;   /* all of it in words: what happened to which thing */
} stardust_error;

/* How far a call has come. What does not apply is 0. */
typedef struct stardust_progress {
	int64_t directories;  /* import, export: made, or there already */
	int64_t files;        /* import, export: done */
	int64_t chunks;       /* check, backup: read and verified */
	int64_t total_chunks; /* check, backup */
	int64_t bytes;        /* read or written so far */
	int64_t total_bytes;  /* check, backup */
} stardust_progress;

/*
 * Callbacks run on the thread that made the call, while it waits, one at a time.
 * They may call the library, but must not close or check the database that the
 * call works on (STARDUST_INVALID_ARGUMENT). To return anything but 0 stops the
 * call, which then returns STARDUST_CANCELED unless it was done already.
 * They must return: no longjmp, no C++ exception.
 */
typedef int (*stardust_progress_fn)(void *context, const stardust_progress *progress);
/*
 * Called for everything that a check finds, or an import or export leaves out.
 * path is the file's, with names divided by "/" and any bytes in it, or empty.
 * skipped is 1 for kinds that are never taken, such as sockets, 0 for failures.
 */
typedef int (*stardust_problem_fn)(void *context, const char *path, int skipped, const stardust_error *error);

/* How a caller follows and stops a long call. Any member may be 0 or NULL. */
typedef struct stardust_watch {
	stardust_progress_fn progress;
	stardust_problem_fn problem;
	void *context;          /* handed to the callbacks as it is; any value will do */
	stardust_cancel cancel; /* stops the call when canceled */
} stardust_watch;

/* ---- The library --------------------------------------------------------- */

/* Returns STARDUST_ABI_VERSION of the library that runs. */
uint32_t stardust_abi_version(void);

/* Returns the release of the library that runs, such as "1.2.3". The text is never freed. */
const char *stardust_library_version(void);

/* Returns the status as docs/reference/objects.md spells it, such as "not_found", and
 * "unknown" for other numbers. The text is there for good. */
const char *stardust_status_name(stardust_status status);

/* Returns how many handles are live; a program that ends with 0 has leaked none. */
uint64_t stardust_live_handles(void);

/* ---- Results ------------------------------------------------------------- */

/*
 * Returns the status of a result and, when error is not NULL, fills it in. Of a
 * success it is STARDUST_OK with empty strings. A handle that is no live result
 * gives STARDUST_CLOSED or STARDUST_INVALID_ARGUMENT, and says so in error.
 */
stardust_status stardust_result_error(stardust_result result, stardust_error *error);

/*
 * Hands the result's document to the caller, who releases it. Returns 0 when
 * there is none: the call returned none or failed without a report, it was taken
 * already, or the handle is no live result.
 */
stardust_document stardust_result_take_document(stardust_result result);

/*
 * Ends a result, with its document unless that was taken, and the strings of its
 * error. Returns STARDUST_OK also for 0, else STARDUST_CLOSED or
 * STARDUST_INVALID_ARGUMENT for what is no live result.
 */
stardust_status stardust_result_release(stardust_result result);

/* ---- Documents ----------------------------------------------------------- */

/*
 * Makes a document of length bytes of text in STARDUST_DUST or STARDUST_JSON.
 * data may be NULL when length is 0, which in DUST is an empty object.
 *
 * STARDUST_INVALID_ARGUMENT: the text is not valid; the message has line and
 * column.
 */
stardust_result stardust_document_parse(const void *data, size_t length, stardust_format format, stardust_document *document);

/*
 * Gives the document as text, with a NUL byte behind it that length does not
 * count. length may be NULL. The text lasts until the document is released; asked
 * for again in the same format it is the same.
 */
stardust_result stardust_document_text(stardust_document document, stardust_format format, const char **text, size_t *length);

/* Ends a document and its texts. Returns STARDUST_OK, or STARDUST_CLOSED or
 * STARDUST_INVALID_ARGUMENT for what is no live document. */
stardust_status stardust_document_release(stardust_document document);

/* ---- Opening and closing ------------------------------------------------- */

/*
 * Opens the database in a file, or at a bucket's URL (see below). options is 0 or a document (borrowed) with
 *
 *   plugins       {objects {}} enables the objects plugin; none is by default
 *   memoryBudget  bytes for buffers and caches
 *   readOnly      true opens for reading; another process may write meanwhile
 *   mustExist     true refuses to make the file when it is missing
 *   temporary     true, with the path "", makes a new database in the directory for
 *                 temporary files, which the close removes.
 *   lockTimeout   how many milliseconds to wait for another writer; 5000 by default
 *   guest         false waits for a running serve, mount or watch as for any writer
 *   shared        true lets any number of processes and handles write the file:
 *                 one holds it, and when that ends, one of its guests takes over
 *   sharedOnly    true, with shared, admits no guest that has not asked to share
 *   maintain      true applies the stored policy until the database is closed;
 *                 see stardust_db_set_retention.
 *   compression   none or zstd, for new content
 *   checksumReads true lets reads by path go by the checksums of blocks, and hash no
 *                 whole chunks (docs/services.md).
 *   encryption    {passphrase "..." identities [...] recipients [...]}: a new file
 *                 gets all these keys, and any one opens it; with optional true, a
 *                 plain file opens too, and a new one is plain (docs/security.md);
 *                 with remember true, the process keeps the passphrase and its derived
 *                 key, so that the next such open is quick.
 *
 * While serve, mount or watch holds the file, the program is its guest and writes
 * through it, unless compression is given. A guest cannot change keys or hold
 * writes. Without shared, its writes return STARDUST_UNAVAILABLE once that process
 * has ended. With it, one that was under way is made once, or has the code
 * unknown_outcome.
 *
 * STARDUST_CONFLICT in_use: another writer still has the file. NOT_FOUND: it must
 * exist. INVALID_ARGUMENT: the options, or not_a_database, newer_format,
 * key_required, wrong_key, not_encrypted.
 * EVALUATION_FAILED: it is damaged. IO: what the operating system refused.
 *
 * A path that begins with s3://, gs://, az:// or file:// is a bucket's URL. Each write is
 * then in the bucket when it returns, and each read sees all such writes. Any number of
 * processes and machines may have the URL open, so the options for sharing a file have no
 * effect. docs/reference/urls.md has the details. A URL takes these options too:
 *
 *   create         true makes the database if there is none
 *   storageOptions credentials and endpoints, with the names of s3fs, gcsfs or adlfs
 *   cacheSize      bytes that all processes together cache of the URL; 10 GiB by default
 *   outageTimeout  how many milliseconds a request is retried; 60000 by default
 *
 * A partial file downloads what it lacks, and takes storageOptions and outageTimeout. Other
 * credentials come from the environment as it is at the open, so no other thread may change
 * that meanwhile.
 *
 * STARDUST_NOT_FOUND no_database: the URL has none. UNAVAILABLE: access_denied, or
 * not_local if the bucket does not answer.
 */
stardust_result stardust_db_open(const char *path, stardust_document options, stardust_db *db);

/* As stardust_db_open, and the file is closed in the background once cancel is
 * canceled. The handle is to be ended all the same. cancel also ends the opening of a URL. */
stardust_result stardust_db_open_until(const char *path, stardust_document options, stardust_cancel cancel, stardust_db *db);

/*
 * Closes a database: waits for short calls, ends long ones at their next step
 * with STARDUST_CLOSED, commits what is queued. The handle ends whatever is
 * returned. Streams, snapshots and holds of it return STARDUST_CLOSED from then
 * on, but still tell their size or revision, and are to be ended all the same.
 *
 * STARDUST_INVALID_ARGUMENT not_finished: the database is closed, but it has dropped
 * the streams of stardust_db_create_file that were neither finished nor closed.
 * The result's document has their paths, as the member paths.
 */
stardust_result stardust_db_close(stardust_db db);

/* Announces a close that will follow the program's last writes. From now on, as during
 * stardust_db_close, a holder that does not answer for two seconds is given up, and
 * the writes fail. Returns as stardust_cancel_now does. */
stardust_status stardust_db_leave(stardust_db db);

/* Returns a document of what the database is and holds: path, format, identity,
 * fileSize, lastRevision, files, directories, payloads, payloadBytes, chunks,
 * chunkBytes, storedBytes, compression, and fastCommits if that is on.
 * attributeIndex and elementIndex say whether the file has those indexes for queries. */
stardust_result stardust_db_info(stardust_db db);

/* Returns 1 while the database writes through another process, and otherwise 0. */
int stardust_db_is_guest(stardust_db db);

/* Returns 1 for a URL or a partial file, whose reads may wait for a download, and otherwise 0. */
int stardust_db_downloads(stardust_db db);

/* Return 1 for a URL and a file of replicate --live, or of that without --stale-reads, and otherwise 0. In the
 * latter, each read waits for the bucket. To wait without a thread, get a snapshot of "latest"
 * as a job, and read from that. */
int stardust_db_is_live(stardust_db db);
int stardust_db_is_consistent(stardust_db db);

/* For a URL, or under replicate --live, fetches what other machines have committed. Call it before you
 * read a file that you will write back outside a batch, and without a condition. It does
 * nothing for other databases. STARDUST_IO with not_written, or UNAVAILABLE with
 * no_holder: the bucket cannot be asked. */
stardust_result stardust_db_catch_up(stardust_db db);

/* ---- Files by path ------------------------------------------------------- */

/*
 * A path in the tree is names divided by "/", from the root; leading and doubled
 * slashes and "." don't matter. A name is UTF-8 of at most 4096 bytes, and not
 * "..". Symbolic links are not followed. These calls need the objects plugin, and
 * each write is one commit.
 *
 * A node is a document with entity, parent, revision, name, kind (file or
 * directory), size and, of a file, digest.
 *
 * STARDUST_NOT_FOUND: a part of the path is missing. INVALID_ARGUMENT: a part is no
 * name, or a flag is not the call's; not_a_directory: a file is where a directory
 * must be; is_a_directory: the reverse.
 *
 * Any number of files may be open at once. One that finds no room in the memory
 * budget keeps its bytes in a nameless, encrypted file beside the database, and its
 * finish waits for memory. If streams of payloads take it all, a call returns
 * STARDUST_OUT_OF_MEMORY after 30 seconds; if it could never fit, at once.
 */

/* Returns the node at a path, with modified if that is known: the time that an
 * import kept, else that of its revision, as RFC 3339 writes it. */
stardust_result stardust_db_stat(stardust_db db, const char *path);

/* Returns an array of a directory's nodes in the byte order of their names: those
 * behind the name after (NULL: from the first), at most limit (0: all). One call
 * reads one revision. To read one revision in several calls, list a snapshot. */
stardust_result stardust_db_list(stardust_db db, const char *path, const char *after, size_t limit);

/* Opens a reader of a file's content, which later writes don't change. Until it is
 * closed it keeps its revision, as a snapshot does. */
stardust_result stardust_db_open_file(stardust_db db, const char *path, stardust_stream *stream);

/* The version of a file that was read. */
typedef struct stardust_version {
	int64_t size;     /* in bytes */
	int64_t revision; /* for a write to expect */
} stardust_version;

/* Reads a whole file into buffer, and gives its version. If the size is greater than
 * length, it reads nothing and still succeeds: call it again with a larger buffer. */
stardust_result stardust_db_read_file(stardust_db db, const char *path, void *buffer, size_t length, stardust_version *version);
stardust_result stardust_snapshot_read_file(stardust_snapshot snapshot, const char *path, void *buffer, size_t length, stardust_version *version);

/*
 * Opens an upload that stardust_stream_finish commits as the file at a path, with
 * the directories that are missing; it then returns the node. Until then, and if the
 * stream is closed without, nothing changes. Flags: STARDUST_EXCLUSIVE, and
 * STARDUST_APPEND, with which the finish reads the old content. With
 * STARDUST_APPEND | STARDUST_SHARED the bytes go behind what the file has then, so
 * appends that meet all succeed. With STARDUST_APPEND alone, the finish returns
 * STARDUST_CONFLICT if another writer came between.
 */
stardust_result stardust_db_create_file(stardust_db db, const char *path, stardust_flags flags, stardust_stream *stream);

/* Creates, writes and finishes a file in one call, and returns its node. Appends
 * that meet all succeed, one after the other. */
stardust_result stardust_db_write_file(stardust_db db, const char *path, const void *data, size_t length, stardust_flags flags);

/* Makes a directory unless it exists, and returns its node. Flags:
 * STARDUST_RECURSIVE, STARDUST_EXCLUSIVE. STARDUST_CONFLICT other_kind: it is a file. */
stardust_result stardust_db_make_directory(stardust_db db, const char *path, stardust_flags flags);

/* Gives a node another path, and returns it. As with rename(), a file replaces a
 * file and a directory an empty one. Flags: STARDUST_EXCLUSIVE. */
stardust_result stardust_db_move(stardust_db db, const char *from, const char *to, stardust_flags flags);

/* Removes a file; with STARDUST_DIRECTORY an empty directory (else not_empty); with
 * STARDUST_RECURSIVE either, and all that is in it. History keeps them. */
stardust_result stardust_db_remove(stardust_db db, const char *path, stardust_flags flags);

/* ---- Streams ------------------------------------------------------------- */

/*
 * Calls on one stream are serialized, except that stardust_stream_read_at calls
 * run side by side. What a stream can't do (reading an upload, writing to a
 * reader) is STARDUST_INVALID_ARGUMENT. Buffers may be NULL when length is 0.
 */

/* Appends length bytes to an upload. After a failure it can only be closed. */
stardust_result stardust_stream_write(stardust_stream stream, const void *data, size_t length);

/*
 * These change a file of stardust_db_create_file or stardust_batch_create_file, but not
 * an append. A gap reads as zeros. stardust_stream_write goes on at the file's end, and
 * stardust_stream_read_at reads what was written; that of an append counts from its first
 * byte. After any of these three calls, the finish hashes the whole file again, and until
 * then its new bytes wait in a nameless, encrypted file beside the database.
 */
stardust_result stardust_stream_write_at(stardust_stream stream, const void *data, size_t length, int64_t offset);
stardust_result stardust_stream_truncate(stardust_stream stream, int64_t size);

/* Publishes an upload's payload; the document has digest, size and deduplicated,
 * or is the node of stardust_db_create_file. The stream can only be closed
 * afterwards. */
stardust_result stardust_stream_finish(stardust_stream stream);

/*
 * Reads up to length bytes from the position on. count says how many came, also
 * with a failure; it is less than length only at the end or with a failure, and
 * 0 at the end. Every chunk is verified first: STARDUST_EVALUATION_FAILED, and
 * never a wrong byte.
 */
stardust_result stardust_stream_read(stardust_stream stream, void *buffer, size_t length, size_t *count);

/* As stardust_stream_read, from an offset, without moving the position. */
stardust_result stardust_stream_read_at(stardust_stream stream, void *buffer, size_t length, int64_t offset, size_t *count);

/* Moves a reader's position and, unless position is NULL, says where it is. */
stardust_result stardust_stream_seek(stardust_stream stream, int64_t offset, stardust_whence whence, int64_t *position);

/* Gives a payload's size in bytes: of a reader the whole, of an upload what was
 * written so far. */
stardust_result stardust_stream_size(stardust_stream stream, int64_t *size);

/* Has the later reads of a stream verify digests, in spite of checksumReads. It is for a
 * caller that stores the content again. */
stardust_result stardust_stream_verify_digests(stardust_stream stream);

/* Ends a stream; an upload that did not finish publishes nothing. Waits for the
 * stream's calls under way. Returns STARDUST_OK, or STARDUST_CLOSED or
 * STARDUST_INVALID_ARGUMENT for what is no live stream. */
stardust_status stardust_stream_close(stardust_stream stream);

/* ---- Conditional writes -------------------------------------------------- */

/* As stardust_db_move, but only if the node at from has a revision; 0 allows any.
 * STARDUST_CONFLICT stale_revision: it has another, or is gone. */
stardust_result stardust_db_move_if(stardust_db db, const char *from, const char *to, stardust_flags flags, int64_t expected_revision);

/* These have the same condition, and the node must also be an entity; 0 allows any. All
 * files of one commit have the same revision, and the move of a directory can bring
 * another of them to the path. A removal also takes STARDUST_IF_EXISTS. */
stardust_result stardust_db_write_file_if_entity(stardust_db db, const char *path, const void *data, size_t length, stardust_flags flags, int64_t expected_revision, int64_t expected_entity);
stardust_result stardust_db_remove_if_entity(stardust_db db, const char *path, stardust_flags flags, int64_t expected_revision, int64_t expected_entity);
stardust_result stardust_batch_write_file_if_entity(stardust_batch batch, const char *path, const void *data, size_t length, stardust_flags flags, int64_t expected_revision, int64_t expected_entity);
stardust_result stardust_batch_create_file_if_entity(stardust_batch batch, const char *path, stardust_flags flags, int64_t expected_revision, int64_t expected_entity, stardust_stream *stream);
stardust_result stardust_batch_remove_if_entity(stardust_batch batch, const char *path, stardust_flags flags, int64_t expected_revision, int64_t expected_entity);

/* ---- Attributes ---------------------------------------------------------- */

/*
 * Returns an object of all attributes of an entity (docs/reference/attributes.md), with
 * stardust/object/name, stardust/object/parent and, of a file,
 * stardust/object/digest. STARDUST_INVALID_ARGUMENT: it is the root, which has none.
 */
stardust_result stardust_db_attributes(stardust_db db, int64_t entity);
stardust_result stardust_snapshot_attributes(stardust_snapshot snapshot, int64_t entity);

/*
 * Applies a merge patch (RFC 7396, borrowed) to an entity's attributes in one
 * commit, and returns all of them: null removes a member, objects merge, anything
 * else replaces. A patch that changes nothing makes no commit.
 *
 * STARDUST_INVALID_ARGUMENT: the patch is no object, a name is reserved or not 1
 * to 4096 bytes, or the attributes would exceed 1 MiB of JSON. NOT_FOUND: there is
 * no such entity, or stardust/object/digest names no published payload. CONFLICT
 * stale_revision: expected_revision is neither 0 nor the node's revision.
 * UNAVAILABLE plugin_required: it writes that digest without the objects plugin.
 */
stardust_result stardust_db_patch(stardust_db db, int64_t entity, stardust_document patch, int64_t expected_revision);

/* As stardust_db_attributes and stardust_db_patch, of the node that has a path at that moment. */
stardust_result stardust_db_path_attributes(stardust_db db, const char *path);
stardust_result stardust_snapshot_path_attributes(stardust_snapshot snapshot, const char *path);
stardust_result stardust_db_patch_path(stardust_db db, const char *path, stardust_document patch, int64_t expected_revision);

/*
 * As the calls with an expected entity, and the same commit sets attributes. These are
 * an object as DUST or JSON text, such as "{owner ada, year 2026}", or NULL. Each member
 * replaces the attribute of its name, and null removes that. The others stay.
 */
stardust_result stardust_db_write_file_with_attributes(stardust_db db, const char *path, const void *data, size_t length, stardust_flags flags, int64_t expected_revision, int64_t expected_entity, const char *attributes);
stardust_result stardust_db_create_file_with_attributes(stardust_db db, const char *path, stardust_flags flags, int64_t expected_revision, int64_t expected_entity, const char *attributes, stardust_stream *stream);
stardust_result stardust_batch_write_file_with_attributes(stardust_batch batch, const char *path, const void *data, size_t length, stardust_flags flags, int64_t expected_revision, int64_t expected_entity, const char *attributes);
stardust_result stardust_batch_create_file_with_attributes(stardust_batch batch, const char *path, stardust_flags flags, int64_t expected_revision, int64_t expected_entity, const char *attributes, stardust_stream *stream);
stardust_result stardust_batch_write_published_with_attributes(stardust_batch batch, const char *path, const char *digest, stardust_flags flags, int64_t expected_revision, int64_t expected_entity, const char *attributes);

/* ---- Transactions -------------------------------------------------------- */

/*
 * Begins a batch: up to 100,000 edits that become one revision, or nothing
 * (docs/transactions.md). They take effect at the commit, in their order, and each
 * sees those before it. Until then only the batch's own reads see them. cancel may be 0.
 *
 * The edits are like the calls of a database, but return no node, and take no
 * STARDUST_APPEND. One that fails ends the batch, and the commit returns its error
 * again. The failure of an edit has a report with its path, and with edit, its
 * number from 1.
 */
stardust_result stardust_db_batch(stardust_db db, stardust_cancel cancel, stardust_batch *batch);
stardust_result stardust_batch_write_file(stardust_batch batch, const char *path, const void *data, size_t length, stardust_flags flags, int64_t expected_revision);
stardust_result stardust_batch_make_directory(stardust_batch batch, const char *path, stardust_flags flags);
stardust_result stardust_batch_move(stardust_batch batch, const char *from, const char *to, stardust_flags flags, int64_t expected_revision);
stardust_result stardust_batch_remove(stardust_batch batch, const char *path, stardust_flags flags, int64_t expected_revision);
stardust_result stardust_batch_patch(stardust_batch batch, const char *path, stardust_document patch, int64_t expected_revision);

/* Opens an upload that stardust_stream_finish adds to the batch. The commit is refused
 * unless every such stream was finished. */
stardust_result stardust_batch_create_file(stardust_batch batch, const char *path, stardust_flags flags, int64_t expected_revision, stardust_stream *stream);

/* As stardust_batch_write_file_if_entity, with content that the database or the batch has:
 * that of a finished upload, or of a file. digest is its 64 hexadecimal digits. The commit
 * returns STARDUST_NOT_FOUND if there is no such content. */
stardust_result stardust_batch_write_published(stardust_batch batch, const char *path, const char *digest, stardust_flags flags, int64_t expected_revision, int64_t expected_entity);

/* These change nothing. They refuse the batch unless a node has a revision (0: any),
 * or unless nothing has the path. */
stardust_result stardust_batch_require(stardust_batch batch, const char *path, int64_t revision);
stardust_result stardust_batch_require_free(stardust_batch batch, const char *path);

/* Sets the text that describes a batch's commit in the log: at most 64 KiB. */
stardust_result stardust_batch_set_message(stardust_batch batch, const char *message);

/*
 * These read the revision that was the latest at the batch's first read, with the
 * batch's edits. The commit returns STARDUST_CONFLICT stale_revision if another
 * writer has changed what was read: a node, the absence of one, or a listing.
 *
 * A read that finds nothing does not end the batch. One that follows an edit which
 * cannot be made does, and returns that edit's error. After 100,000 paths and listed
 * names, any change in a directory that the batch has looked into is a conflict.
 *
 * A node that the batch has made has a negative entity and the revision 0. Read a
 * stream before the batch ends.
 */
stardust_result stardust_batch_stat(stardust_batch batch, const char *path);
stardust_result stardust_batch_attributes(stardust_batch batch, const char *path);
stardust_result stardust_batch_list(stardust_batch batch, const char *path);
stardust_result stardust_batch_open_file(stardust_batch batch, const char *path, stardust_stream *stream);
stardust_result stardust_batch_read_file(stardust_batch batch, const char *path, void *buffer, size_t length, stardust_version *version);

/* As stardust_db_list, of what a batch sees. Its commit depends only on that page. */
stardust_result stardust_batch_list_page(stardust_batch batch, const char *path, const char *after, size_t limit);

/* A read that returns an object of the nodes that match a pattern, by their paths. The
 * commit depends on those alone. Each part of the pattern is a name with *, ?, [a-z],
 * [^a-z] and \ as in the shell, or two stars for any number of names. */
stardust_result stardust_batch_glob(stardust_batch batch, const char *pattern);

/* As stardust_batch_open_file, and gives the node without its time. A missing one is all
 * zeros, with the stream 0. The commit does not check this read: give the edit that
 * depends on it a condition. */
stardust_result stardust_batch_peek(stardust_batch batch, const char *path, stardust_node *node, stardust_stream *stream);

/* Lets the batch read the latest revision from now on. If its commit would fail by now,
 * this returns that error, and ends the batch. It takes as long as planning all edits. */
stardust_result stardust_batch_refresh(stardust_batch batch);

/* Commits the edits, and gives the revision: 0 if they changed nothing. revision may be
 * NULL. Afterwards the batch can only be released. */
stardust_result stardust_batch_commit(stardust_batch batch, int64_t *revision);

/* Ends a batch, and drops it unless it was committed. Returns STARDUST_OK, or
 * STARDUST_CLOSED or STARDUST_INVALID_ARGUMENT for what is no live batch. */
stardust_status stardust_batch_release(stardust_batch batch);

/*
 * As stardust_db_batch, but waits for its turn, as SQLite's BEGIN IMMEDIATE does. All
 * other writers of this machine then wait until the batch ends, so it meets no conflict
 * from them. Readers go on. cancel may be 0.
 *
 * STARDUST_CANCELED timed_out: the milliseconds are over. With 0 it gives up as any write
 * does, with STARDUST_CONFLICT writes_held, after 30 seconds behind one exclusive batch.
 * But if that batch and its streams have had no call for 20 seconds, it loses its turn instead.
 *
 * Until the commit or the release, the calling thread's other writes to the database
 * return STARDUST_INVALID_ARGUMENT. As a job it belongs to no thread.
 */
stardust_result stardust_db_batch_exclusive(stardust_db db, stardust_cancel cancel, int64_t milliseconds, stardust_batch *batch);

/* Reads and edits a batch, which it neither commits nor releases. It returns 0, or
 * the result of a call that failed, which the library takes over. It runs on the
 * calling thread, and must return: no longjmp, no C++ exception. */
typedef stardust_result (*stardust_build_fn)(void *context, stardust_batch batch);

/*
 * Waits for its turn as stardust_db_batch_exclusive does, calls build once with that
 * batch, and commits it unless build returns a failure. build must write through the
 * batch: its other writes to the database return STARDUST_INVALID_ARGUMENT.
 *
 * The milliseconds limit the whole call, with its waits for the turn and for a holder.
 * 0 sets no limit. revision is as for stardust_batch_commit.
 */
stardust_result stardust_db_atomically(stardust_db db, stardust_build_fn build, void *context, int64_t milliseconds, int64_t *revision);

/*
 * stardust_db_atomically for a program that cannot be called back. stardust_retry_next
 * waits for the turn and gives the batch, which the program commits and releases. A second
 * call returns STARDUST_CONFLICT stale_revision. stardust_retry_release also ends the batch.
 */
stardust_result stardust_db_retry(stardust_db db, int64_t milliseconds, stardust_retry *retry);
stardust_result stardust_retry_next(stardust_retry retry, stardust_batch *batch);
stardust_status stardust_retry_release(stardust_retry retry);

/* ---- Queries ------------------------------------------------------------- */

/*
 * Begins to search the nodes at and beneath a path (docs/reference/queries.md). filter and
 * options are objects as DUST or JSON text, or NULL. A filter is as in
 * "{owner ada, year {$gte 2020}}", and must not contain null. The options are
 *
 *   where          conditions as a person types them, such as ["year>=2020"]
 *   name, iname, pathPattern
 *                  patterns for the name, the name in any case, and the path
 *   kind           file, directory or symlink
 *   minSize, maxSize
 *                  in bytes
 *   digest         the first 8 to 64 digits of the content's SHA-256
 *   since          a revision after which the node has changed
 *   orderBy        an attribute, or $name, $size or $modified;
 *                  with "-" in front for the reverse order
 *   limit          the most matches
 *   after          the cursor of the match to continue after
 *   omitAttributes true leaves them out of the matches
 *   select         the only attributes that the matches have, such as [title labels]
 *   deleted        true makes stardust_find search the paths that only earlier revisions have. A match is then the
 *                  last version, with since, until and removed as in a history, and without a cursor
 *
 * The search keeps its revision until it is released. That of a batch sees the edits so
 * far. The batch's commit then conflicts with any change at or beneath the path.
 *
 * STARDUST_INVALID_ARGUMENT: the filter or an option. NOT_FOUND: the path; or forgotten:
 * the revision of the cursor is gone.
 */
stardust_result stardust_find(stardust_view view, const char *path, const char *filter, const char *options, stardust_search *search);

/*
 * Gives the next matches as a JSON array, which lasts until the next call or the release.
 * Each is a node with path, attributes and cursor, and with
 * modified, the time that stardust_stat gives. A call does a bounded amount of work,
 * so the array may be empty. last becomes 1 when no more follow. After a failure, all
 * later calls fail too.
 */
stardust_result stardust_search_next(stardust_search search, const char **matches, int *last);

/* Ends a search. Returns STARDUST_OK, or STARDUST_CLOSED or STARDUST_INVALID_ARGUMENT
 * for what is no live search. */
stardust_status stardust_search_release(stardust_search search);

/*
 * Gives the number of all matches of stardust_find, with that call's errors and conflicts.
 * It ignores orderBy and limit, and takes only the revision from after. cancel may be 0.
 * A count that is refused or canceled does not end a batch.
 *
 * Flags: STARDUST_BACKGROUND returns a job, whose document is the number. count may then
 * be NULL. The view must stay live until the job has ended.
 */
stardust_result stardust_count(stardust_view view, const char *path, const char *filter, const char *options, stardust_flags flags, stardust_cancel cancel, int64_t *count);

/*
 * Returns the values that an attribute has among those matches, the commonest first, as
 * in [{value paid, count 900}]. Each element of an array is a value, and a node counts
 * once for each value. Null and objects are left out. The option limit is the number of
 * values, by default and at most 1,000. Otherwise as stardust_count.
 */
stardust_result stardust_facets(stardust_view view, const char *attribute, const char *path, const char *filter, const char *options, stardust_flags flags, stardust_cancel cancel);

/* ---- Snapshots ----------------------------------------------------------- */

/* Gives a view of the latest state, which later writes don't change. */
stardust_result stardust_db_snapshot(stardust_db db, stardust_snapshot *snapshot);

/*
 * Gives a view of the tree as the transaction with this id left it; 0 is the
 * empty tree. STARDUST_NOT_FOUND: it is later than the last commit, or forgotten.
 * Until a snapshot is released, no policy in any process forgets its revision.
 */
stardust_result stardust_db_as_of(stardust_db db, int64_t revision, stardust_snapshot *snapshot);

/*
 * Gives the revision that a name stands for, as the commands' --at does: a number,
 * "latest", a tag, or a time such as "2026-12-26T14:30:05Z" or "2 days ago", for the
 * last commit by then. A time without an offset is in the local zone.
 *
 * STARDUST_INVALID_ARGUMENT: it is none of these. NOT_FOUND: no commit is so old.
 */
stardust_result stardust_db_find_revision(stardust_db db, const char *name, int64_t *revision);

/* stardust_db_find_revision and stardust_db_as_of in one call, so that no forget comes between. */
stardust_result stardust_db_as_of_name(stardust_db db, const char *name, stardust_snapshot *snapshot);

/* Is stardust_db_snapshot and stardust_snapshot_read_file in one call. The snapshot keeps the revision
 * that was read. After an error there is none. */
stardust_result stardust_db_read_and_keep(stardust_db db, const char *path, void *buffer, size_t length, stardust_version *version, stardust_snapshot *snapshot);

/* Downloads the content of many files with few requests, ahead of their reads. paths is an array
 * (borrowed). It stops at an eighth of the memory budget, and gives in count how many paths it has
 * covered: read those, and then call it with the rest. The reads report missing files and failed downloads. */
stardust_result stardust_snapshot_prefetch(stardust_snapshot snapshot, stardust_document paths, int64_t *count);

/* Downloads all files at and beneath some paths into the machine's cache, which must be large enough
 * (cacheSize). Its progress has files, bytes and total_bytes. watch may be NULL. */
stardust_result stardust_snapshot_prefetch_all(stardust_snapshot snapshot, stardust_document paths, const stardust_watch *watch);

/* Gives the revision that a snapshot shows. */
stardust_result stardust_snapshot_revision(stardust_snapshot snapshot, int64_t *revision);

/* Gives a cursor, which stardust_db_as_of takes in place of the revision. With it, that call fails
 * with "forgotten" if the database was restored or made anew, and has another commit of that number. */
stardust_result stardust_snapshot_cursor(stardust_snapshot snapshot, int64_t *cursor);

/* As the calls of a database, at the snapshot's revision. */
stardust_result stardust_snapshot_stat(stardust_snapshot snapshot, const char *path);
stardust_result stardust_snapshot_list(stardust_snapshot snapshot, const char *path, const char *after, size_t limit);
stardust_result stardust_snapshot_open_file(stardust_snapshot snapshot, const char *path, stardust_stream *stream);

/* Gives the entity of the node at a path. */
stardust_result stardust_snapshot_resolve(stardust_snapshot snapshot, const char *path, int64_t *entity);

/* As stardust_db_call, at the snapshot's revision. Writes return STARDUST_UNAVAILABLE. */
stardust_result stardust_snapshot_call(stardust_snapshot snapshot, const char *plugin, const char *operation, stardust_document request, stardust_document *document);

/* As stardust_db_export, at the snapshot's revision. */
stardust_result stardust_snapshot_export(stardust_snapshot snapshot, int64_t entity, const char *to, stardust_document options, const stardust_watch *watch);

/* Ends a snapshot. Returns STARDUST_OK, or STARDUST_CLOSED or
 * STARDUST_INVALID_ARGUMENT for what is no live snapshot. */
stardust_status stardust_snapshot_release(stardust_snapshot snapshot);

/* ---- History ------------------------------------------------------------- */

/*
 * These calls read and store no content, and keep attributes. A snapshot must be of the
 * same database. cancel may be 0. A write of up to 32,768 nodes is one commit.
 */

/*
 * Returns an array of what has changed a path or anything beneath it, the newest first:
 * at most limit entries (0: all) that end before a revision (0: any). An entry is one
 * commit, or all commits of one command. It has revision, first (that of its first
 * commit), time, changes (the first 1000) and total (how many there are). It may have
 * message, author, command, tags other than those of branches, and merges, each with the paths
 * source and target.
 */
stardust_result stardust_db_log(stardust_db db, const char *path, int64_t before, size_t limit, stardust_cancel cancel);

/* Returns an array of the differences at and beneath a path between two snapshots, in the
 * order of the paths. 0 stands for the present tree. Each is a change as
 * stardust_db_changes has it. One that is "patched" also has attributes, with the names of
 * those that differ. One that is "changed" names only a program's own and the tags.
 * STARDUST_NOT_FOUND: neither tree has the path. */
stardust_result stardust_db_diff(stardust_db db, const char *path, stardust_snapshot before, stardust_snapshot after, stardust_cancel cancel);

/*
 * Copies a file or directory to a path, with the directories that are missing, and returns
 * the copy's node. The original is in source, or with 0 in the present tree. Files that
 * are at the copy's paths are overwritten, and others stay. As in a write, they keep
 * those of a program's attributes that the original lacks. Flags: STARDUST_EXCLUSIVE,
 * and outside a batch STARDUST_EXACT, which removes the nodes and attributes that the original lacks.
 *
 * STARDUST_CONFLICT other_kind: a file and a directory are in each other's way. The rest
 * is then copied, and the result's document has the counts created, changed and unchanged,
 * and the paths that were left out as conflicts. A batch copies all or nothing. There,
 * each node is one edit, and 0 stands for the tree as the batch sees it.
 */
stardust_result stardust_db_copy(stardust_db db, const char *from, const char *to, stardust_snapshot source, stardust_flags flags, stardust_cancel cancel);
stardust_result stardust_batch_copy(stardust_batch batch, const char *from, const char *to, stardust_snapshot source, stardust_flags flags);

/* Gives a path the content and attributes that it has in source. Nodes and attributes that
 * were added since stay, unless the flags have STARDUST_EXACT. Returns the counts created,
 * changed and unchanged, or the failures of stardust_db_copy. */
stardust_result stardust_db_restore(stardust_db db, const char *path, stardust_snapshot source, stardust_flags flags, stardust_cancel cancel);

/*
 * Takes back, by a new commit, what an entry of the log did at and beneath a path. Later
 * work elsewhere stays. name is a revision's number as text, or "latest" for the newest entry
 * of the path's log. Returns commit (the revision that it made) and changes (as
 * stardust_db_diff has them).
 *
 * STARDUST_CONFLICT changed_since: a later commit has changed the same thing. The result's
 * document then has conflicts (all paths) and details, each with path, source (what the
 * commit did) and target (what later ones did). CONFLICT nothing_to_undo. NOT_FOUND forgotten:
 * the earlier state is gone. INVALID_ARGUMENT: name is a tag or a time, to which
 * stardust_db_restore goes back. The code partly_undone: an undo of several commits has ended
 * early, and the same call finishes it.
 */
stardust_result stardust_db_take_back(stardust_db db, const char *path, const char *name, stardust_cancel cancel);

/* Is a dry run of stardust_db_take_back: it changes nothing, and commit is 0. */
stardust_result stardust_db_take_back_dry_run(stardust_db db, const char *path, const char *name, stardust_cancel cancel);

/* ---- Versions and changes ------------------------------------------------ */

/*
 * Returns an array of the versions that a path had, the oldest first, also if it is
 * gone; none if it never existed. Each is a node with path (where it was, since
 * renames are followed), since (a revision at which stardust_db_as_of shows it
 * there), until (the revision that ended it, or 0), removed and, if known, time.
 */
stardust_result stardust_db_history(stardust_db db, const char *path);

/*
 * Waits until any process has changed something at or beneath a path, after a
 * revision. The path need not exist. It waits for at most some milliseconds: 0 not
 * at all, and a negative number without a limit. cancel may be 0. The report has
 *
 *   revision  the one to wait after next, also if there are no commits
 *   cursor    stands for revision here, and is the one to store: see below. It is
 *             there if there are commits, or if after was a cursor
 *   commits   the oldest first, at most 1000; none if the time is over
 *
 * A commit has revision, time, changes and erased. A change has action (created,
 * changed, moved, removed or patched), path, entity, kind, size and, if it moved,
 * from. erased counts the nodes that an erase took, anywhere and without naming them.
 *
 * STARDUST_NOT_FOUND forgotten: the revision or one of those commits is forgotten, so
 * read the tree again. A cursor gets that error too if the database has lost its
 * commit, as by a restore. NOT_FOUND without a code: the revision is after the latest.
 */
stardust_result stardust_db_changes(stardust_db db, const char *path, int64_t after, int64_t milliseconds, stardust_cancel cancel);

/* ---- Tags ---------------------------------------------------------------- */

/*
 * Names a revision, which stardust_db_forget then keeps. A tag that exists is moved.
 * STARDUST_INVALID_ARGUMENT: the name is empty, a number or "latest", begins with
 * "-", or has white space. NOT_FOUND: there is no such revision.
 */
stardust_result stardust_db_set_tag(stardust_db db, const char *name, int64_t revision);

/* Removes a tag. STARDUST_NOT_FOUND: there is none of that name. */
stardust_result stardust_db_remove_tag(stardust_db db, const char *name);

/* Returns an array of the tags in the order of their names, each with name,
 * revision and time (when it was set). */
stardust_result stardust_db_tags(stardust_db db);

/* ---- Branches ------------------------------------------------------------ */

/* With STARDUST_BACKGROUND, the calls of this section return jobs. In a batch they see its
 * edits, and any error but a merge's conflicts ends the batch. */

/* Copies a directory to a free path for a later merge, and returns the revision. A tag records
 * the branch. tag may be NULL, and the library then chooses one.
 * STARDUST_CONFLICT name_taken: the path or the tag exists. */
stardust_result stardust_db_branch(stardust_db db, const char *from, const char *to, const char *tag, stardust_cancel cancel);
/* A batch that has edited from cannot go on to edit the branch. */
stardust_result stardust_batch_branch(stardust_batch batch, const char *from, const char *to, const char *tag);

/*
 * Does to the directory into what was done to the branch from since its last merge, in one
 * commit or none. docs/branches.md has the rules. options is NULL, DUST or JSON:
 *
 *   at       the revision of from to merge; the default is the latest
 *   skip     an array of relative paths at and beneath which into stays as it is
 *   message  describes the commit in the log
 *   dryRun   true finds the changes or the conflicts, and changes nothing
 *   since    a revision of from to begin at, in place of the last merge; no tag moves then
 *
 * Returns commit and changes as stardust_db_take_back does, and the number of at.
 * STARDUST_INVALID_ARGUMENT: no side has a path of skip, which as a pattern would match a change.
 * STARDUST_CONFLICT changed_since: nothing has changed, and the result's document has conflicts
 * (all relative paths) and details (each with path, and what source and target did).
 * STARDUST_CONFLICT no_base, catch_up: into cannot take the branch; the message says what to do.
 * STARDUST_INVALID_ARGUMENT not_a_branch; too_large: the changes exceed one batch.
 *
 * In a batch, commit is 0. Without at, the batch must not have edited from, and its commit
 * conflicts if another writer has.
 */
stardust_result stardust_db_merge(stardust_db db, const char *from, const char *into, const char *options, stardust_cancel cancel);
stardust_result stardust_batch_merge(stardust_batch batch, const char *from, const char *into, const char *options);

/* Returns an array of the branches. Each has path, tag, target (the directory that has its
 * earlier work, or ""), created (a time) and unmerged (a count). */
stardust_result stardust_db_branches(stardust_db db, stardust_cancel cancel);
stardust_result stardust_batch_branches(stardust_batch batch);

/* Removes a branch's directory and its tag. Flags: STARDUST_FORCE. STARDUST_CONFLICT unmerged;
 * STARDUST_INVALID_ARGUMENT not_a_branch. */
stardust_result stardust_db_delete_branch(stardust_db db, const char *path, stardust_flags flags, stardust_cancel cancel);
stardust_result stardust_batch_delete_branch(stardust_batch batch, const char *path, stardust_flags flags);

/* ---- Forgetting and erasing ---------------------------------------------- */

/*
 * Drops for good the revisions that no rule keeps, and the content that only they
 * had. The latest and tagged ones stay (docs/retention.md). options is a document with
 *
 *   keepLast, keepHourly, keepDaily, keepWeekly, keepMonthly, keepYearly
 *               counts, -1 for all; days begin in the local time zone
 *   keepWithin  a length of time such as "30d"
 *   unnamed     true also frees payloads that no file ever named
 *   endSeries   an array of the ids of series to end first
 *   dryRun      true only reports
 *
 * The report counts kept and forgotten revisions, and what went: versions, payloads,
 * payloadBytes, chunks, chunkBytes. If there are series, such as the imports into one
 * directory, it lists them in series. Each has id, destination, runs, kept and, if only
 * it keeps a deleted file, that file's path in deleted. cancel may be 0.
 *
 * STARDUST_INVALID_ARGUMENT: there is no rule. NOT_FOUND: a series is unknown.
 * CONFLICT incomplete, with the report: it is done, but the destinations in piles have
 * more than seven series that a later one has followed. Those are marked as piled: end
 * them, and give the job the option series.
 */
stardust_result stardust_db_forget(stardust_db db, stardust_document options, stardust_cancel cancel);

/*
 * Stores a policy in place of the general one. It has the keep options of
 * stardust_db_forget, and unnamed. Storing the same one again makes no commit.
 *
 * A database that is opened with maintain applies it. Of several processes, one does
 * that work. Without keepWithin it also keeps every state of the last day.
 *
 * STARDUST_INVALID_ARGUMENT: there is no rule.
 */
stardust_result stardust_db_set_retention(stardust_db db, stardust_document policy);

/* Returns the general policy, or null if there is none. */
stardust_result stardust_db_retention(stardust_db db);

/* Removes the general policy, if there is one. */
stardust_result stardust_db_remove_retention(stardust_db db);

/*
 * Removes a file or directory from every revision, with all its versions, and erases
 * its bytes from the file and its log. The path is literal. It compacts the database,
 * and waits about three seconds for readers of that content. cancel may be 0.
 * options is 0 or a document with
 *
 *   ifExists   true accepts a path that no revision has, and still compacts
 *   dryRun     true only reports
 *   noCompact  true leaves the bytes to the next compact, for many erases in a row
 *
 * The report has
 *
 *   paths     all names that went
 *   bytes     the stored size of the content that went
 *   stays     what the file still has; empty if nothing. Each has a message, and the
 *             reason shared, unnamed, namesake, in_use, uncompacted or set_aside
 *             (docs/reference/retention.md). Some have another file's path and revision, and bytes
 *   places    the replicas, which keep their copies until a push and a gc
 *   policies  the paths whose policies went
 *
 * STARDUST_CONFLICT incomplete, with the report: it is done, but data stays for another
 * reason than in_use or uncompacted. A dry run does not fail for that.
 * NOT_FOUND: no revision has the path. INVALID_ARGUMENT: it is the root, or a
 * file that had it is still there under another. After any other failure the bytes
 * may still be there: call it again with ifExists.
 */
stardust_result stardust_db_erase(stardust_db db, const char *path, stardust_document options, stardust_cancel cancel);

/* Gives free space back to the file system. The report has sizeBefore, sizeAfter,
 * storedBefore and storedAfter in bytes, and waiting: a reader kept some of it for
 * the next time. For a URL, it also deletes from the bucket what was forgotten more than a day
 * ago, and reports those bytes as bucketFreed. cancel may be 0. */
stardust_result stardust_db_compact(stardust_db db, stardust_cancel cancel);

/* ---- Local directories --------------------------------------------------- */

/*
 * Copies a directory of the operating system, with everything in it, into the
 * tree's directory into (0 is the root). options is 0 or a document with workers,
 * host, series, message, attributes (for that directory), exclude (an array of gitignore patterns), and the booleans delete,
 * deleteExcluded, allowEmpty, strict and followLinks. A deletion that looks like a mistake is
 * refused as a conflict; see Guards in docs/reference/backups.md.
 * Up to 16,384 changes are one commit.
 * The report, also with a failure, has directories, files, bytes, created,
 * updated, unchanged, skipped, failed and problems (the first 1000, each with
 * path, error and skipped; bytes of a path that are no UTF-8 are escaped). If an
 * entry fails, it does the rest, and returns STARDUST_IO incomplete. Run again it takes up where
 * it stopped. The report has moved, removed, excluded and outsideLinks unless they are 0.
 * watch may be NULL.
 */
stardust_result stardust_db_import(stardust_db db, const char *from, int64_t into, stardust_document options, const stardust_watch *watch);

/* As stardust_db_import, into the directory at a path, which is made with those
 * above it if it is missing. */
stardust_result stardust_db_import_path(stardust_db db, const char *from, const char *into, stardust_document options, const stardust_watch *watch);

/*
 * Copies a file or directory of the tree (0 is the root), with everything in it,
 * to a directory of the operating system. options is 0 or a document with
 * the options of an import except host, series, message, attributes and followLinks, and replace (true overwrites files with
 * other content). The report is
 * as stardust_db_import's. watch may be NULL.
 */
stardust_result stardust_db_export(stardust_db db, int64_t entity, const char *to, stardust_document options, const stardust_watch *watch);

/* ---- Backups and checks -------------------------------------------------- */

/*
 * Copies the database, as it is when the call begins, to a new file while others
 * read and write. watch may be NULL.
 *
 * STARDUST_CONFLICT: the path exists. EVALUATION_FAILED: a chunk is damaged. No
 * new file is left behind by a failure.
 */
stardust_result stardust_db_backup(stardust_db db, const char *path, const stardust_watch *watch);

/*
 * Verifies the whole file and returns a report, also with a failure: chunks,
 * totalChunks, bytes, totalBytes, payloads, nodes, versions, transactions,
 * damaged (how many problems) and problems (the first 1000, as text). Damage is
 * in the report and is no failure. watch may be NULL.
 */
stardust_result stardust_db_check(stardust_db db, const stardust_watch *watch);

/*
 * Makes every write return STARDUST_CONFLICT writes_held until the hold is
 * released, so that the file can be copied by other means. Returns when earlier
 * writes are durable. Holds add up. cancel may be 0.
 */
stardust_result stardust_db_hold_writes(stardust_db db, stardust_cancel cancel, stardust_hold *hold);

/* Ends a hold. Returns STARDUST_OK, or STARDUST_CLOSED or
 * STARDUST_INVALID_ARGUMENT for what is no live hold. */
stardust_status stardust_hold_release(stardust_hold hold);

/* ---- Keys ---------------------------------------------------------------- */

/* Returns an array of the keys that open the file, each with number, kind
 * (passphrase or age) and label; none for a plain file. */
stardust_result stardust_db_keys(stardust_db db);

/* Add a key and return it. label may be NULL; recipient is an age public key.
 * STARDUST_INVALID_ARGUMENT not_encrypted: the file is plain. CONFLICT: it has ten. */
stardust_result stardust_db_add_passphrase(stardust_db db, const char *passphrase, const char *label);
stardust_result stardust_db_add_recipient(stardust_db db, const char *recipient);

/* Removes a key, unless it is the last. Whoever had it may have kept what decrypts
 * the file: see docs/security.md. */
stardust_result stardust_db_remove_key(stardust_db db, int32_t number);

/* ---- The twelve operations ----------------------------------------------- */

/*
 * Runs an operation of a plugin: plugin "objects" and an operation of the
 * twelve in docs/reference/objects.md, such as "get", "create" or "move". request is a document
 * (borrowed) with its parameters in lowerCamelCase: {entity 1}. The result has
 * the document that the operation returns (null for "remove").
 *
 * Besides what the operation returns, STARDUST_INVALID_ARGUMENT for unknown
 * plugins, operations and members.
 */
stardust_result stardust_db_plugin_call(stardust_db db, const char *plugin, const char *operation, stardust_document request);

/*
 * As stardust_db_plugin_call, but gives the document itself: the result of a
 * success is 0, with nothing to take or release. The caller releases the
 * document.
 */
stardust_result stardust_db_call(stardust_db db, const char *plugin, const char *operation, stardust_document request, stardust_document *document);

/*
 * Opens a stream of a plugin: "upload", with request 0 or {}, writes a payload;
 * "open", with request {digest "..."}, reads one. The caller closes the stream.
 */
stardust_result stardust_db_plugin_stream_open(stardust_db db, const char *plugin, const char *operation, stardust_document request, stardust_stream *stream);

/* ---- The log ------------------------------------------------------------- */

/* How much a message of the log matters. */
typedef int32_t stardust_level;
enum { STARDUST_LOG_DEBUG = -4, STARDUST_LOG_INFO = 0, STARDUST_LOG_WARN = 4, STARDUST_LOG_ERROR = 8 };

/* Gets one line of a database's log, which lasts until it returns. It runs on any
 * thread, one call at a time, and may run within a commit. So it must return soon, and
 * must not call the library: no longjmp, no C++ exception. */
typedef void (*stardust_log_fn)(void *context, stardust_level level, const char *message);

/* Has log called with the messages since the open, and then with each new one, until
 * the database is closed or this is called again. log may be NULL. Without a function,
 * the last 256 messages wait. */
stardust_result stardust_db_set_log(stardust_db db, stardust_log_fn log, void *context);

/* For a program that cannot be called on other threads. Takes the messages that wait:
 * an array, each with time, level (debug, info, warn or error) and message. Returns 0
 * if there are none. */
stardust_result stardust_db_take_log(stardust_db db);

/* ---- Canceling ----------------------------------------------------------- */

/* Returns a new cancel handle, which any number of calls may be given; 0 when
 * there are 1<<28 live handles. */
stardust_cancel stardust_cancel_new(void);

/* Returns the cancel handle that is canceled and released when the calling thread
 * ends, in whatever way; 0 if there is no memory. */
stardust_cancel stardust_cancel_of_thread(void);

/* Stops the calls that were given the handle, and those that will be. Returns
 * STARDUST_OK, or STARDUST_CLOSED or STARDUST_INVALID_ARGUMENT for what is no
 * live cancel handle. */
stardust_status stardust_cancel_now(stardust_cancel cancel);

/* Ends a cancel handle; calls that have it go on. Returns as
 * stardust_cancel_now does. */
stardust_status stardust_cancel_release(stardust_cancel cancel);

/* ---- Jobs, for event loops ----------------------------------------------- */

/*
 * Gives another handle of the same database. Its writes stop waiting once cancel is
 * canceled, and so do those of the batches and uploads that it begins. Such a write
 * returns STARDUST_CANCELED if nothing has changed, and STARDUST_UNAVAILABLE
 * unknown_outcome if the holder may have made it. cancel may be 0. It also stands
 * in where a call takes a cancel handle and is given 0.
 *
 * stardust_db_close of that handle ends the handle alone. Flags: STARDUST_AT_ONCE,
 * STARDUST_BACKGROUND and STARDUST_IF_FREE.
 *
 * With STARDUST_BACKGROUND, the calls that may wait for a commit or a holder return a job in
 * place of their result, and go on in the background. They copy the caller's bytes.
 * Documents must stay live until the job has ended. These calls are stardust_db_
 * plugin_call, write_file, make_directory, move, remove (also with conditions),
 * patch, patch_path, set_tag, remove_tag, set_retention, remove_retention, forget, erase,
 * compact, changes, catch_up, and both imports without callbacks; stardust_stream_write, write_at,
 * truncate and finish; and a guest's stardust_batch_write_file. So are stardust_batch_commit,
 * stardust_db_batch_exclusive and stardust_retry_next, which then return their revision
 * or batch as a document, and leave their last argument alone.
 * stardust_db_as_of_name and stardust_db_create_file do the same if that argument is NULL.
 * So do stardust_find and stardust_db_batch.
 * stardust_db_copy, restore, diff, log and take_back return jobs too.
 *
 * A database is free if a write would wait only for its own flush: no other write is under way,
 * and it is neither a guest nor live. With STARDUST_IF_FREE too, stardust_db_batch_exclusive, and
 * a short stardust_batch_commit, return a job only if the database is not free. A short commit has
 * up to 100 edits and 256 KiB, no recursive removal and no listing.
 *
 * With STARDUST_BACKGROUND, a failed edit leaves its batch's content for stardust_batch_release to free.
 */
stardust_result stardust_db_bind(stardust_db db, stardust_cancel cancel, stardust_flags flags, stardust_db *bound);

/* Returns the revision of the newest commit that was made through a handle of stardust_db_bind, or
 * by its batches and streams. It is 0 if they made none, and -1 for any other handle. So bind a handle
 * for a write that you may want to undo: a node's revision may be that of an earlier commit. */
int64_t stardust_db_last_commit(stardust_db bound);

/* Announces that a waiting write will soon be canceled, because its time is over. An abandoned
 * exclusive batch then yields to it. Returns as stardust_cancel_now does. */
stardust_status stardust_db_hurry(stardust_db db);

/* Returns 0 while *result is a job that goes on. Otherwise it returns 1, and has
 * replaced a job by its result. stardust_result_release ends a job's handle, and
 * lets its call go on. */
int stardust_result_poll(stardust_result *result);

/* As stardust_result_poll, but waits for the job for at most some milliseconds. */
int stardust_result_wait(stardust_result *result, int64_t milliseconds);

/* Returns how many jobs of this process have ended. While that equals seen, it waits
 * for the next, at most for some milliseconds. */
uint64_t stardust_jobs_wait(uint64_t seen, int64_t milliseconds);

/* Returns the job that raised the count of stardust_jobs_wait to number. Only that job need be polled.
 * It returns 0 once 1,024 later jobs have ended. */
stardust_result stardust_jobs_ended(uint64_t number);

/* ---- Quick calls, without documents -------------------------------------- */

/* As stardust_db_stat. With STARDUST_IF_EXISTS, a missing node is no failure, but all zeros. */
stardust_result stardust_stat(stardust_view view, const char *path, stardust_flags flags, stardust_node *node);

/* Returns the target of a symbolic link, as a string. STARDUST_INVALID_ARGUMENT: it is none. The calls that
 * open or read a file by its path refuse a link, with the code is_link. */
stardust_result stardust_readlink(stardust_view view, const char *path);

/* What a listing has. */
typedef struct stardust_listing {
	size_t count; /* of nodes */
	size_t size;  /* in bytes */
} stardust_listing;

/*
 * As stardust_db_list, into a buffer: first the nodes, without times, and then their
 * names, each with a NUL byte. STARDUST_NAMES leaves the nodes out. If the size is greater
 * than length, it writes nothing and still succeeds: call it again with a larger buffer.
 * A batch reads, and depends on, only the range of names that the call covers.
 */
stardust_result stardust_list(stardust_view view, const char *path, const char *after, size_t limit, stardust_flags flags, void *buffer, size_t length, stardust_listing *listing);

/* Is stardust_db_write_file_with_attributes on this thread, for up to 256 KiB while the database is
 * free. It fills in the node, without its time. Otherwise it does nothing, and the node's entity is 0.
 * Flags: STARDUST_EXCLUSIVE. */
stardust_result stardust_db_write_file_if_free(stardust_db db, const char *path, const void *data, size_t length, stardust_flags flags, int64_t expected_revision, int64_t expected_entity, const char *attributes, stardust_node *node);

/*
 * STARDUST_AT_ONCE is for an event loop. A call with it answers from memory, or returns
 * STARDUST_UNAVAILABLE would_wait and has done nothing: make it again without the flag,
 * on another thread.
 *
 * - Give it to stardust_db_bind, and that handle to stardust_stat and stardust_db_read_file.
 *   Memory has the nodes that were read, and the files of one chunk that were read twice.
 *   It never knows that a path is missing.
 * - Give it to stardust_batch_write_file while no other call of that batch is under way. Up
 *   to 64 KiB then stay in memory, at most until the commit. would_wait does not end the batch.
 */

#ifdef __cplusplus
}
#endif

#endif /* STARDUST_H */
