package bucketdb

import (
	"fmt"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
)

// chunkRows has enough of every chunk in a log, by row id, to check manifests against.
type chunkRows map[int64]chunkRow

type chunkRow struct {
	size   uint32
	digest [4]byte // its beginning
}

// add notes the chunks of the next batch, and returns an error if one of its manifests
// contradicts them. Chunks of batches that could not be read are given the benefit of
// the doubt.
func (rows chunkRows) add(l *batchlog.Batch) error {
	for _, c := range l.Rows.Chunks {
		rows[c.Row] = chunkRow{uint32(c.Size), [4]byte(c.Digest[:])}
	}
	for _, p := range l.Rows.Payloads {
		for _, e := range p.Entries {
			row, known := rows[e.Chunk]
			if known && (int64(row.size) != e.Size || len(p.Entries) == 1 && row.digest != [4]byte(p.Digest[:])) {
				return fmt.Errorf("payload %v lists chunk number %d, which is another chunk in the log", p.Digest, e.Chunk)
			}
		}
	}
	return nil
}
