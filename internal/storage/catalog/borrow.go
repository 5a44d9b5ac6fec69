package catalog

import (
	"slices"
	"strconv"
)

// Most payloads are one chunk, and have that chunk's digest. In tables of denseVersion, a
// chunk that is added together with such a payload borrows the digest and its index entry:
// the column has the difference of the two row ids, in decimal. The checksum of the chunk's
// row still covers the digest.
const (
	ownDigest    = `length(digest) = 32`
	selectChunks = `SELECT id, coalesce(lent, digest), offset, size, crc FROM chunk
		LEFT JOIN (SELECT id AS lender, digest AS lent FROM payload)
		ON lender = iif(` + ownDigest + `, NULL, id + CAST(digest AS INTEGER)) `
	chunkByDigest = selectChunks + byDigest + ` AND ` + ownDigest + ` UNION ALL ` +
		selectChunks + `WHERE id = (SELECT chunk FROM payload ` + byDigest + `) AND NOT ` + ownDigest
)

// PutSingle adds a chunk's row, sets its ID, and publishes the payload that is just this chunk.
func (t *Tx) PutSingle(c *Chunk) (err error) {
	p := Payload{Digest: c.Digest, Size: c.Size}
	if c.ID, err = t.nextRow(kindChunk); err != nil {
		return err
	}
	if p.ID, err = t.nextRow(kindPayload); err != nil {
		return err
	}
	if err := t.putBorrower(c, p.ID); err != nil {
		return err
	}
	return t.putPayload(&p, slices.Values([]ChunkRef{{c.ID, c.Size}}))
}

// putBorrower is putChunk for the only chunk of a payload that this Tx is about to publish.
func (t *Tx) putBorrower(c *Chunk, payload int64) error {
	version, err := t.version()
	switch {
	case err != nil:
		return err
	case version < denseVersion:
		return t.putChunk(c, c.Digest[:])
	}
	return t.putChunk(c, strconv.AppendInt(nil, payload-c.ID, 10))
}

// handOverDigest gives the digest of a payload that is about to be removed to the chunk that
// borrows it, if any.
func (t *Tx) handOverDigest(payload int64) error {
	return t.conn.exec(`UPDATE chunk SET digest = (SELECT digest FROM payload WHERE id = ?1)
		WHERE id = (SELECT chunk FROM payload WHERE id = ?1) AND NOT `+ownDigest, payload)
}
