package local

import (
	"bytes"
	"encoding/binary"
	"errors"
	"maps"
	"math"
	"slices"

	"github.com/stardustdb/stardust/objectstore"
)

// The flag bits in the first byte of a startup index record. The other bits are reserved for later releases, and a
// record that sets any of them is rejected.
const (
	recordHashed = 1 << iota
	recordModified
	recordAttributes
	recordHeaders
)

// appendRecord appends to data the startup index record of one local copy.
func appendRecord(data []byte, path objectstore.Path, e *Entry) []byte {
	var flags byte
	if e.hasHashedName {
		flags |= recordHashed
	}
	if e.modified != noTime {
		flags |= recordModified
	}
	if e.Attributes != nil {
		flags |= recordAttributes
	}
	if e.Headers() != "" {
		flags |= recordHeaders
	}
	data = append(data, flags)
	data = appendText(data, string(path))
	data = appendText(data, e.ETag())
	data = appendText(data, e.Version())
	if e.Headers() != "" {
		data = appendText(data, string(e.Headers()))
	}
	data = binary.AppendUvarint(data, uint64(e.Size))
	data = binary.AppendVarint(data, e.objectFileTime)
	data = binary.AppendVarint(data, e.metaFileTime)
	data = binary.AppendUvarint(data, uint64(e.metaFileSize))
	if e.modified != noTime {
		data = binary.AppendVarint(data, e.modified)
	}
	if a := e.Attributes; a != nil {
		for _, s := range []string{a.ContentType, a.ContentEncoding, a.ContentDisposition, a.ContentLanguage, a.CacheControl} {
			data = appendText(data, s)
		}
		data = binary.AppendUvarint(data, uint64(len(a.Metadata)))
		for _, key := range slices.Sorted(maps.Keys(a.Metadata)) {
			data = appendText(data, key)
			data = appendText(data, a.Metadata[key])
		}
	}
	return data
}

func appendText(data []byte, s string) []byte {
	data = binary.AppendUvarint(data, uint64(len(s)))
	return append(data, s...)
}

var errMalformedRecord = errors.New("malformed record")

// record decodes the first startup index record in data, and returns the remaining bytes as rest.
func (r *recordReader) record(data []byte) (path objectstore.Path, e *Entry, rest []byte, err error) {
	r.data = data
	flags := r.byte()
	pathText, etag, version := r.text(), r.text(), r.text()
	var headers []byte
	if flags&recordHeaders != 0 {
		headers = r.text()
	}
	// Allocate a single string for the path and the packed metadata, since there may be millions of entries.
	r.scratch = packMetadata(append(r.scratch[:0], pathText...), etag, version, headers)
	all := string(r.scratch)
	e = &Entry{
		packedMetadata: all[len(pathText):], modified: noTime,
		Size: r.size(), objectFileTime: r.varint(), metaFileTime: r.varint(), metaFileSize: uint32(r.size()),
		hasHashedName: flags&recordHashed != 0,
	}
	if flags&recordModified != 0 {
		e.modified = r.varint()
	}
	if flags&recordAttributes != 0 {
		e.Attributes = r.attributes()
	}
	if r.isMalformed || flags >= recordHeaders<<1 {
		return "", nil, nil, errMalformedRecord
	}
	path, err = objectstore.KeyPath(all[:len(pathText)])
	if err != nil {
		return "", nil, nil, err
	}
	return path, e, r.data, nil
}

// recordReader decodes the fields of startup index records. After a missing or invalid field, isMalformed is set
// and all further fields decode as zero.
type recordReader struct {
	data        []byte
	isMalformed bool
	scratch     []byte
	// lastAttributes is the most recently decoded attribute value, and lastAttributesEncoded is its encoding. Most
	// records repeat the same attributes, and can share that value.
	lastAttributes        *objectstore.Attributes
	lastAttributesEncoded []byte
}

func (r *recordReader) fail() {
	r.data, r.isMalformed = nil, true
}

func (r *recordReader) byte() byte {
	if len(r.data) == 0 {
		r.fail()
		return 0
	}
	b := r.data[0]
	r.data = r.data[1:]
	return b
}

func (r *recordReader) uvarint() uint64 {
	v, n := binary.Uvarint(r.data)
	if n <= 0 {
		r.fail()
		return 0
	}
	r.data = r.data[n:]
	return v
}

func (r *recordReader) varint() int64 {
	v, n := binary.Varint(r.data)
	if n <= 0 {
		r.fail()
		return 0
	}
	r.data = r.data[n:]
	return v
}

func (r *recordReader) size() int64 {
	v := r.uvarint()
	if v > math.MaxInt64 {
		r.fail()
		return 0
	}
	return int64(v)
}

func (r *recordReader) text() []byte {
	n := r.uvarint()
	if n > uint64(len(r.data)) {
		r.fail()
		return nil
	}
	s := r.data[:n]
	r.data = r.data[n:]
	return s
}

func (r *recordReader) attributes() *objectstore.Attributes {
	if rest, same := bytes.CutPrefix(r.data, r.lastAttributesEncoded); same && r.lastAttributes != nil {
		r.data = rest
		return r.lastAttributes
	}
	a, begin := &objectstore.Attributes{}, r.data
	for _, s := range []*string{&a.ContentType, &a.ContentEncoding, &a.ContentDisposition, &a.ContentLanguage, &a.CacheControl} {
		*s = string(r.text())
	}
	for n := r.uvarint(); n > 0 && !r.isMalformed; n-- {
		if a.Metadata == nil {
			a.Metadata = map[string]string{}
		}
		key := string(r.text())
		a.Metadata[key] = string(r.text())
	}
	r.lastAttributes, r.lastAttributesEncoded = a, append(r.lastAttributesEncoded[:0], begin[:len(begin)-len(r.data)]...)
	return a
}
