package catalog

import (
	"bytes"

	"github.com/ncruces/go-sqlite3"
)

// A disk that loses a write leaves an older page with a right checksum. The log and the notes have no
// index that would tell of it, so they are checked against each other. A forget depends on that: it
// would take a revision whose tag, run or policy is missing.

// notes checks that the rows of notes say what a transaction did.
func (c *checker) notes(t *Transaction) error {
	written := make(map[string][]byte)
	for i := range t.Facts {
		if t.Facts[i].Entity == Root {
			written[t.Facts[i].Attribute] = t.Facts[i].Value.Bytes
		}
	}
	for name, value := range written {
		note, err := c.view.At(t.ID).Note(name)
		if err != nil {
			return err
		}
		if !bytes.Equal(note.Value, value) {
			return corrupt("attribute %q of the root is not as transaction %d left it", name, t.ID)
		}
	}
	return nil
}

// logged checks that the log has each transaction that began or ended a version or a note.
func (c *checker) logged() error {
	return c.view.conn.query(`SELECT revision FROM version UNION SELECT until FROM version
		UNION SELECT revision FROM attribute WHERE entity = 0 EXCEPT SELECT id FROM log LIMIT 100`,
		func(s *sqlite3.Stmt) (bool, error) {
			return c.note(corrupt("transaction %d is not in the log", s.ColumnInt64(0)))
		})
}
