package catalog

// The schema version is stored in SQLite's user_version. New tables have compactOwnersVersion, or
// fastCommitsVersion in its place. Older tables are upgraded:
//
//   - to removedTableVersion by the next commit;
//   - to compressionVersion by the first forget, since older releases would read history that has been deleted, and
//     by the first compressed chunk, which they could not read;
//   - to compactOwnersVersion by [Catalog.UpgradeSchema].
//
// While a file may lack chunks, partialFileVersion replaces compactAttributesVersion. While a file has fast commits,
// fastCommitsVersion replaces compactOwnersVersion. Only these two upgrades are ever reverted.
const (
	removedTableVersion      = 2 // adds the table of the largest deleted row ids
	compressionVersion       = 3 // allows forgotten revisions, and compressed chunks and records
	compactAttributesVersion = 4 // indexes digest prefixes, and abbreviates attribute values
	partialFileVersion       = 5 // the file may lack chunks that its bucket has
	sharedDigestVersion      = 6 // a chunk may borrow its payload's digest; abbreviates one attribute name
	compactOwnersVersion     = 7 // abbreviates file metadata with an owner, and stores the totals
	fastCommitsVersion       = 8 // adds the table of record copies for fast commits
	newestVersion            = fastCommitsVersion

	setRemovedTableVersion      = `PRAGMA user_version = 2;`
	setCompressionVersion       = `PRAGMA user_version = 3;`
	setCompactAttributesVersion = `PRAGMA user_version = 4;`
	setPartialFileVersion       = `PRAGMA user_version = 5;`
	setSharedDigestVersion      = `PRAGMA user_version = 6;`
	setCompactOwnersVersion     = `PRAGMA user_version = 7;`
	setFastCommitsVersion       = `PRAGMA user_version = 8;`
)

// forgottenTable creates the table of forgotten revision ranges, which schema version 2 lacks.
const forgottenTable = `
CREATE TABLE IF NOT EXISTS forgotten(
	first INTEGER PRIMARY KEY,
	last  INTEGER NOT NULL,
	time  INTEGER NOT NULL,
	crc   INTEGER NOT NULL
) STRICT;
`

// digestPrefixIndexes creates indexes on the first eight bytes of each digest. They replace the whole-digest
// indexes of schema version 3, find a row just as well, and take a third of the space. A query by digest compares
// both the prefix and the whole digest, so it can use either kind of index.
const digestPrefixIndexes = `
CREATE INDEX chunk_digest ON chunk(substr(digest, 1, 8));
CREATE INDEX payload_digest ON payload(substr(digest, 1, 8));
`

// upgradeToVersion6 removes from the digest index the chunks that borrow their payload's digest, and converts
// attribute names to their short stored form.
const upgradeToVersion6 = `
DROP INDEX chunk_digest;
CREATE INDEX chunk_digest ON chunk(substr(digest, 1, 8)) WHERE ` + hasOwnDigestSQL + `;
` + shortenNamesSQL

// whereDigest is a WHERE clause that matches rows by digest. It can use an index of whole digests or of digest
// prefixes.
const whereDigest = `WHERE substr(digest, 1, 8) = substr(?1, 1, 8) AND digest = ?1`

// removedTable creates a table that schema version 1 lacks. The table holds the largest row ids that were ever
// deleted, so that no new row reuses an id.
const removedTable = `
CREATE TABLE removed(
	kind INTEGER PRIMARY KEY,
	id   INTEGER NOT NULL,
	crc  INTEGER NOT NULL
) STRICT;
`

// forever is the Until revision of a row that is still valid.
const forever = int64(1)<<62 - 1

// schema creates the base tables. docs/design/formats-catalog.md describes each column. Names are BLOBs, so that
// they compare bytewise.
const schema = `
CREATE TABLE chunk(
	id     INTEGER PRIMARY KEY,
	digest BLOB NOT NULL,
	offset INTEGER NOT NULL,
	size   INTEGER NOT NULL,
	crc    INTEGER NOT NULL
) STRICT;

CREATE TABLE payload(
	id     INTEGER PRIMARY KEY,
	digest BLOB NOT NULL,
	size   INTEGER NOT NULL,
	chunks INTEGER NOT NULL,
	chunk  INTEGER,
	crc    INTEGER NOT NULL
) STRICT;

CREATE TABLE manifest(
	payload INTEGER NOT NULL,
	start   INTEGER NOT NULL,
	entries BLOB NOT NULL,
	crc     INTEGER NOT NULL,
	PRIMARY KEY(payload, start)
) STRICT, WITHOUT ROWID;

CREATE TABLE node(
	entity   INTEGER PRIMARY KEY,
	parent   INTEGER NOT NULL,
	name     BLOB NOT NULL,
	payload  INTEGER,
	revision INTEGER NOT NULL,
	crc      INTEGER NOT NULL
) STRICT;
CREATE UNIQUE INDEX node_child ON node(parent, name);
CREATE INDEX node_payload ON node(payload) WHERE payload IS NOT NULL;

CREATE TABLE version(
	entity   INTEGER NOT NULL,
	revision INTEGER NOT NULL,
	until    INTEGER NOT NULL,
	removed  INTEGER NOT NULL,
	parent   INTEGER NOT NULL,
	name     BLOB NOT NULL,
	payload  INTEGER,
	crc      INTEGER NOT NULL,
	PRIMARY KEY(entity, revision)
) STRICT, WITHOUT ROWID;
CREATE INDEX version_child ON version(parent, name, revision);
CREATE INDEX version_payload ON version(payload) WHERE payload IS NOT NULL;

CREATE TABLE attribute(
	entity   INTEGER NOT NULL,
	name     BLOB NOT NULL,
	revision INTEGER NOT NULL,
	until    INTEGER NOT NULL,
	value    BLOB NOT NULL,
	crc      INTEGER NOT NULL,
	PRIMARY KEY(entity, name, revision)
) STRICT, WITHOUT ROWID;

CREATE TABLE log(
	id     INTEGER PRIMARY KEY,
	record BLOB NOT NULL,
	crc    INTEGER NOT NULL
) STRICT;
`
