package webdav

import (
	"encoding/json"
	"encoding/xml"
	"fmt"
	"math"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/attributes"
)

// The properties by which Windows, and rclone and ownCloud's clients, set the modification time.
var (
	windowsTime  = xml.Name{Space: "urn:schemas-microsoft-com:", Local: "Win32LastModifiedTime"}
	ownCloudTime = xml.Name{Space: davSpace, Local: "lastmodified"}
)

// parseSeconds parses a time in seconds since 1970.
func parseSeconds(text string) (time.Time, bool) {
	seconds, err := strconv.ParseFloat(text, 64)
	whole, fraction := math.Modf(seconds)
	return time.Unix(int64(whole), int64(fraction*1e9)), err == nil && seconds >= 0 && seconds <= 253402300799 // the end of the year 9999
}

// modified returns the time that a client gives a file, zero when it gives none.
func modified(r *http.Request) (time.Time, error) {
	text := r.Header.Get("X-OC-Mtime")
	if text == "" {
		return time.Time{}, nil
	}
	at, ok := parseSeconds(text)
	if !ok {
		return time.Time{}, fmt.Errorf("X-OC-Mtime: %.64q is not a time in seconds", text)
	}
	return at, nil
}

// parseTime parses the value of one of those properties.
func parseTime(name xml.Name, value string) (time.Time, bool) {
	if value = strings.TrimSpace(value); name == ownCloudTime {
		return parseSeconds(value)
	}
	at, err := http.ParseTime(value)
	return at, err == nil
}

// formatTime is the reverse of parseTime.
func formatTime(name xml.Name, at time.Time) string {
	if name == ownCloudTime {
		return strconv.FormatInt(at.Unix(), 10)
	}
	return at.UTC().Format(http.TimeFormat)
}

// storedTime is a time as the attribute of a file has it.
func storedTime(at time.Time) string { return at.UTC().Format(time.RFC3339Nano) }

// timed returns the attributes that give a file the request's time, nil if it has none. They
// replace the permissions too, so they repeat them.
func (f *files) timed(name string) (*stardust.FileAttributes, error) {
	if f.modified.IsZero() {
		return nil, nil
	}
	var old stardust.FileAttributes
	record, err := f.resolve(name)
	if err == nil {
		if old, err = f.tree.FileAttributes(record.Entity); err != nil {
			return nil, err
		}
	} // the put finds any other error again
	return &stardust.FileAttributes{HasMode: old.HasMode, Mode: old.Mode, ModTime: f.modified}, nil
}

// withTime returns the attributes for a copy, with the request's time if it has one.
func (f *files) withTime(all *stardust.Document) (*stardust.Document, error) {
	if f.modified.IsZero() {
		return all, nil
	}
	var members, file map[string]json.RawMessage
	text, err := all.JSON()
	if err == nil {
		err = json.Unmarshal(text, &members)
	}
	if err != nil {
		return nil, err
	}
	if json.Unmarshal(members[attributes.NameFile], &file) != nil || file == nil {
		file = make(map[string]json.RawMessage)
	}
	file["mtime"] = json.RawMessage(strconv.Quote(storedTime(f.modified)))
	if members[attributes.NameFile], err = json.Marshal(file); err != nil {
		return nil, err
	}
	return document(members)
}
