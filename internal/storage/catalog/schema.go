package catalog

// The tables' version is kept in SQLite's user_version. New tables have ownerVersion.
// Older ones are raised: to removedVersion by the next commit; to compressedVersion by
// the first Forget, since earlier software would read a past that no longer exists, and
// by the first compressed chunk, which it could not read; and to ownerVersion by
// Shorten. While a file may lack chunks, it has partialVersion in place of shortVersion.
// While it has fast commits, it has carriedVersion in place of ownerVersion. No other version is ever lowered.
const (
	removedVersion    = 2
	compressedVersion = 3
	shortVersion      = 4
	partialVersion    = 5
	denseVersion      = 6
	ownerVersion      = 7
	carriedVersion    = 8
	newestVersion     = carriedVersion

	setRemovedVersion    = `PRAGMA user_version = 2;`
	setCompressedVersion = `PRAGMA user_version = 3;`
	setShortVersion      = `PRAGMA user_version = 4;`
	setPartialVersion    = `PRAGMA user_version = 5;`
	setDenseVersion      = `PRAGMA user_version = 6;`
	setOwnerVersion      = `PRAGMA user_version = 7;`
	setCarriedVersion    = `PRAGMA user_version = 8;`
)

// schemaSince2 is what version 2 lacked: the revisions that were forgotten.
const schemaSince2 = `
CREATE TABLE IF NOT EXISTS forgotten(
	first INTEGER PRIMARY KEY,
	last  INTEGER NOT NULL,
	time  INTEGER NOT NULL,
	crc   INTEGER NOT NULL
) STRICT;
`

// schemaSince3 replaces the indexes of version 3, which had whole digests. Eight bytes
// find a row as well, and take a third of the space. A query by digest names both, so it
// uses whichever index there is.
const schemaSince3 = `
CREATE INDEX chunk_digest ON chunk(substr(digest, 1, 8));
CREATE INDEX payload_digest ON payload(substr(digest, 1, 8));
`

// schemaSince5 leaves the chunks that borrow their digest out of the index, and gives
// attributes their short names.
const schemaSince5 = `
DROP INDEX chunk_digest;
CREATE INDEX chunk_digest ON chunk(substr(digest, 1, 8)) WHERE ` + ownDigest + `;
` + shortenNames

// byDigest finds the rows of a digest by either index.
const byDigest = `WHERE substr(digest, 1, 8) = substr(?1, 1, 8) AND digest = ?1`

// schemaSince1 is what version 1 lacked: the largest row ids that were ever
// removed, so that no row gets one of them again.
const schemaSince1 = `
CREATE TABLE removed(
	kind INTEGER PRIMARY KEY,
	id   INTEGER NOT NULL,
	crc  INTEGER NOT NULL
) STRICT;
`

// forever is the end of a row that is still valid.
const forever = int64(1)<<62 - 1

// schema is described column by column in docs/design/formats-catalog.md. Names are BLOBs so
// that they compare by their bytes.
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
