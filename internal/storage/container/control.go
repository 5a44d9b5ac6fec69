package container

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"

	"github.com/ncruces/go-sqlite3"
	"github.com/ncruces/go-sqlite3/vfs"
)

// controlRecord stores which process has the file open for writing, and which write-ahead log (WAL) belongs to the
// file. The file has two copies. The copy at the head is updated by every commit. The copy in the trailer, after
// all pages, is updated before a checkpoint changes the first page.
//
// So if the file is copied front to back during writes, the head record is no newer than the copied pages, and the
// trailer record is no older. Comparing the two records detects such a torn copy.
type controlRecord struct {
	holder          Holder
	sequence        uint64      // incremented for every control record that is written
	wal             walPosition // the current WAL, up to the last acknowledged commit
	checkpointedWAL walPosition // the previous WAL, whose pages are all checkpointed into the file
	auxNames        auxNaming
	isTemporary     bool // the file is still being filled, or its creator died before finishing it
	hasLockFile     bool // the holder uses a lock file
	trailerMoved    bool // the trailer has moved elsewhere, so this record is out of date
}

// isCheckpointedWAL reports whether the WAL with these salts has been fully checkpointed and ended, and no later WAL
// has a commit.
func (n *controlRecord) isCheckpointedWAL(salts [8]byte) bool {
	return n.wal.frames == 0 && n.checkpointedWAL.salts == salts
}

// walPosition identifies a write-ahead log, by its salts, and a position in that log. Zero salts mean that there is
// no log.
type walPosition struct {
	salts    [8]byte // the salt bytes of the WAL's header, verbatim
	frames   uint64  // number of frames up to the position; the WAL must have at least this many intact
	checksum [8]byte // checksum of the last of those frames, which also covers all earlier frames
}

func (m walPosition) exists() bool { return m.salts != [8]byte{} }

// laterPosition returns whichever of two positions in the same WAL has more frames.
func laterPosition(a, b walPosition) walPosition {
	if b.frames > a.frames {
		return b
	}
	return a
}

// The byte offsets of a control record's fields, and the record's size. Format version 1 had only the first four
// fields.
const (
	controlChecksumOff        = 0
	controlPIDOff             = 4
	controlHostLenOff         = 12
	controlHostOff            = 16
	controlMagicOff           = 384
	controlSequenceOff        = 392
	controlAuxNamesOff        = 400
	controlMovedOff           = 401
	controlTemporaryOff       = 402
	controlLockFileOff        = 403
	controlWALOff             = 408
	controlCheckpointedWALOff = 432
	controlKeyedSumOff        = 456 // keyed hash; only in an encrypted file
	controlSize               = 512

	walPositionSize = 24
	controlMagic    = "SDnote\x00\x02"
	maxHostLen      = controlMagicOff - controlHostOff
	maxHostLenV1    = controlSize - controlHostOff
)

func (n *controlRecord) encode() []byte {
	p := make([]byte, controlSize)
	binary.LittleEndian.PutUint64(p[controlPIDOff:], uint64(n.holder.PID))
	size := copy(p[controlHostOff:controlMagicOff], n.holder.Host)
	binary.LittleEndian.PutUint32(p[controlHostLenOff:], uint32(size))
	copy(p[controlMagicOff:], controlMagic)
	binary.LittleEndian.PutUint64(p[controlSequenceOff:], n.sequence)
	p[controlAuxNamesOff] = byte(n.auxNames)
	if n.trailerMoved {
		p[controlMovedOff] = 1
	}
	if n.hasLockFile {
		p[controlLockFileOff] = 1
	}
	if n.isTemporary {
		p[controlTemporaryOff] = 1
	}
	n.wal.encode(p[controlWALOff:])
	n.checkpointedWAL.encode(p[controlCheckpointedWALOff:])
	binary.LittleEndian.PutUint32(p[controlChecksumOff:], crc32.Checksum(p[controlPIDOff:], castagnoli()))
	return p
}

func (m *walPosition) encode(p []byte) {
	copy(p, m.salts[:])
	binary.LittleEndian.PutUint64(p[8:], m.frames)
	copy(p[16:walPositionSize], m.checksum[:])
}

func decodeWALPosition(p []byte) walPosition {
	return walPosition{
		salts:    [8]byte(p),
		frames:   binary.LittleEndian.Uint64(p[8:]),
		checksum: [8]byte(p[16:]),
	}
}

// controlKind classifies the bytes found where a control record should be.
type controlKind int

const (
	// controlDamaged is a control record that fails its checksum or has invalid fields.
	controlDamaged     controlKind = iota
	controlOverwritten             // unrelated bytes, or the remains of a moved trailer's record
	controlV1Closed                // all zeros: a closed file of version 1
	controlV1Open                  // a version 1 record: a writer has or had the file open
	controlIntact
)

// decodeControlRecord decodes a control record of any format version. A version 1 record yields only the holder.
func decodeControlRecord(p []byte) (controlRecord, controlKind) {
	if len(p) != controlSize {
		return controlRecord{}, controlDamaged
	}
	if len(bytes.Trim(p, "\x00")) == 0 {
		return controlRecord{}, controlV1Closed
	}
	if crc32.Checksum(p[controlPIDOff:], castagnoli()) != binary.LittleEndian.Uint32(p) {
		if string(p[controlMagicOff:controlMagicOff+len(controlMagic)]) != controlMagic || p[controlMovedOff] != 0 {
			return controlRecord{}, controlOverwritten
		}
		return controlRecord{}, controlDamaged
	}
	size := binary.LittleEndian.Uint32(p[controlHostLenOff:])
	if size > maxHostLenV1 {
		return controlRecord{}, controlDamaged
	}
	n := controlRecord{holder: Holder{
		PID:  int64(binary.LittleEndian.Uint64(p[controlPIDOff:])),
		Host: string(bytes.ToValidUTF8(p[controlHostOff:controlHostOff+int(size)], []byte("?"))),
	}}
	if string(p[controlMagicOff:controlMagicOff+len(controlMagic)]) != controlMagic {
		return n, controlV1Open
	}
	if size > maxHostLen || p[controlAuxNamesOff] >= byte(auxNamingCount) {
		return controlRecord{}, controlDamaged
	}
	n.sequence = binary.LittleEndian.Uint64(p[controlSequenceOff:])
	n.auxNames, n.trailerMoved = auxNaming(p[controlAuxNamesOff]), p[controlMovedOff] != 0
	n.isTemporary, n.hasLockFile = p[controlTemporaryOff] != 0, p[controlLockFileOff] != 0
	n.wal, n.checkpointedWAL = decodeWALPosition(p[controlWALOff:]), decodeWALPosition(p[controlCheckpointedWALOff:])
	return n, controlIntact
}

// beginWAL is called before SQLite writes a WAL header. From then on, the WAL with the header's salts belongs to
// the file, and the previous WAL is fully checkpointed. beginWAL syncs that fact to both control records before the
// new WAL can contain anything.
func (c *Container) beginWAL(header []byte) error {
	salts := [8]byte(header[walSaltsOff:])
	c.controlMu.Lock()
	defer c.controlMu.Unlock()
	if c.control.wal.exists() && c.control.wal.salts != salts {
		c.control.checkpointedWAL = c.control.wal
	}
	c.control.wal = walPosition{salts: salts}
	c.lostWriteDetector.beginWAL(salts)
	return c.writeBothControlRecords(SyncWALStart)
}

// endWAL records in both control records that the file has no WAL. It is called before removing or emptying a WAL
// whose pages are all durably in the file.
func (c *Container) endWAL() error {
	c.controlMu.Lock()
	defer c.controlMu.Unlock()
	if c.control.wal.exists() {
		c.control.checkpointedWAL, c.control.wal = c.control.wal, walPosition{}
	} else if !c.controlNeedsWrite {
		return nil
	}
	if err := c.writeBothControlRecords(SyncWALEnd); err != nil {
		return err
	}
	c.lastCommitFrames.Store(0)
	c.pendingErase.Store(nil) // a failed commit in an ended WAL can never be recovered
	return nil
}

// recordDurableCommit stores the WAL position m in the head control record. It is called after a commit is synced
// and before it is acknowledged. If a power cut loses this update, the record merely understates the WAL's length,
// which is harmless, so a failure to write it is only logged. Only the update for a WAL's first commit is synced:
// without it, nothing would show after a power cut that a missing WAL had any commits.
func (c *Container) recordDurableCommit(m walPosition) {
	c.controlMu.Lock()
	defer c.controlMu.Unlock()
	if m.frames == c.control.wal.frames && m.checksum == c.control.wal.checksum {
		return
	}
	first := c.control.wal.frames == 0
	c.control.wal.frames, c.control.wal.checksum = m.frames, m.checksum
	err := c.writeControlAt(headControlOff)
	if err == nil && first {
		err = c.disk.sync(SyncWALStart)
	}
	if err != nil {
		c.logger.Warn("cannot record last commit marker", "path", c.path, "error", err)
	}
}

// beginCheckpoint is called before a checkpoint changes pages in the file. It copies the current WAL position to
// the trailer's control record, which thereby records how much of the WAL the pages may contain.
func (c *Container) beginCheckpoint() error {
	c.controlMu.Lock()
	defer c.controlMu.Unlock()
	if c.trailerWALPosition == c.control.wal {
		return nil
	}
	return c.writeTrailerControl()
}

// writeBothControlRecords writes the head and trailer control records, and syncs the file. c.controlMu must be
// held.
func (c *Container) writeBothControlRecords(why SyncReason) (err error) {
	defer func() { c.controlNeedsWrite = err != nil }()
	if err := c.writeControlAt(headControlOff); err != nil {
		return err
	}
	if err := c.writeTrailerControl(); err != nil {
		return err
	}
	return c.disk.sync(why)
}

// writeControlRecordsInOrder writes both control records, with a sync between them, for an update that may lower
// the WAL position. A crash must not leave the trailer record newer than the head record, because that looks like a
// torn copy. c.controlMu must be held.
func (c *Container) writeControlRecordsInOrder() error {
	if err := c.writeControlAt(headControlOff); err != nil {
		return err
	}
	if err := c.disk.sync(SyncRewoundControlRecord); err != nil {
		return err
	}
	return c.writeTrailerControl()
}

// writeTrailerControl writes the trailer's control record, if the file has a trailer. c.controlMu must be held.
func (c *Container) writeTrailerControl() error {
	at := c.trailerControlOff.Load()
	if at == 0 {
		return nil
	}
	if err := c.writeControlAt(at); err != nil {
		return err
	}
	c.trailerWALPosition = c.control.wal
	return nil
}

// writeControlAt writes the control record, with a new sequence number, at the file offset at. c.controlMu must be
// held.
func (c *Container) writeControlAt(at int64) error {
	c.control.sequence++
	return c.disk.write(at, c.encodeControlRecord(&c.control))
}

// checkSQLiteMayWrite returns SQLITE_READONLY unless Begin has allowed changes to the file.
func (c *Container) checkSQLiteMayWrite() error {
	if c.changesAllowed.Load() {
		return nil
	}
	return vfs.SystemError(ErrReadOnly, sqlite3.READONLY)
}

// isWALHidden reports whether the existing WAL must be hidden from SQLite. That applies only to a writer before
// Begin. A reader that must not see the WAL opens the file as immutable instead.
func (c *Container) isWALHidden() bool {
	return c.aux.hidesWAL && !c.readOnly && !c.changesAllowed.Load()
}
