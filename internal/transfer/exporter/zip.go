package exporter

import (
	"archive/tar"
	"archive/zip"
	"encoding/binary"
	"io"
	"math"
	"regexp"
	"strings"
	"time"
)

// zipFormat writes the entries of a tar archive as those of a zip file.
type zipFormat struct {
	*zip.Writer
	content io.Writer // that of the last entry
}

// WriteHeader begins an entry. The content of a symbolic link is its target.
func (z *zipFormat) WriteHeader(from *tar.Header) (err error) {
	header := &zip.FileHeader{Name: zipName(from.Name), Method: zip.Store}
	header.SetMode(from.FileInfo().Mode())
	setZipTime(header, from.ModTime)
	if z.content, err = z.CreateHeader(header); err == nil {
		_, err = io.WriteString(z.content, from.Linkname)
	}
	return err
}

func (z *zipFormat) Write(p []byte) (int, error) { return z.content.Write(p) }

var driveLetter = regexp.MustCompile(`^([A-Za-z]):`)

// zipName keeps a path from leading out of the folder into which Windows unpacks it. A backslash and the colon
// of a drive become their fullwidth forms, which other names are unlikely to have already.
func zipName(path string) string {
	return driveLetter.ReplaceAllString(strings.ReplaceAll(path, `\`, "\uff3c"), "${1}\uff1a")
}

// setZipTime gives an entry the nearest time that its fields hold. The basic field begins in 1980, and the
// extended one has the seconds since 1970 in 32 bits. Package zip would let either wrap around.
func setZipTime(header *zip.FileHeader, modified time.Time) {
	seconds := min(max(modified.Unix(), 0), math.MaxUint32)
	if modified = time.Unix(seconds, 0).In(modified.Location()); modified.Year() >= 1980 {
		header.Modified = modified
		return
	}
	const firstOfJanuary1980 = 1<<5 | 1
	header.ModifiedDate = firstOfJanuary1980 //nolint:staticcheck // Modified would set both fields
	// The extended timestamp of Info-ZIP: its tag, its length, and the flag of a modification time.
	header.Extra = binary.LittleEndian.AppendUint32([]byte{'U', 'T', 5, 0, 1}, uint32(seconds))
}
