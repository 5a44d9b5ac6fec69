package webdav

import (
	"encoding/json"
	"encoding/xml"
	"errors"
	"fmt"
	"math"
	"net/http"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/webdav"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/base/dust"
	"github.com/stardustdb/stardust/internal/documents"
	"github.com/stardustdb/stardust/internal/nodes"
)

// attributeProperties is the name of the attribute that stores the properties that clients define: members
// named "{NAMESPACE}NAME" with their XML.
const attributeProperties = attributes.NameDAV

// property is one client-defined property.
type property struct {
	XML  string `json:"xml"`
	Lang string `json:"lang,omitempty"`
}

var _ webdav.DeadPropsHolder = (*file)(nil)

// DeadProps implements webdav.DeadPropsHolder.
func (f *file) DeadProps() (map[xml.Name]webdav.Property, error) {
	return f.files.properties(f.record)
}

// Patch implements webdav.DeadPropsHolder.
func (f *file) Patch(patches []webdav.Proppatch) ([]webdav.Propstat, error) {
	return f.files.patchProperties(f.name, f.record, patches)
}

// liveProperties returns what the server itself says of a node (RFC 4918, section 15).
func liveProperties(record stardust.Record, modified time.Time, activeLock string) []webdav.Property {
	list := make([]webdav.Property, 0, 8)
	add := func(name, value string) {
		list = append(list, webdav.Property{XMLName: xml.Name{Space: davSpace, Local: name}, InnerXML: []byte(value)})
	}
	add("displayname", escape(record.Name))
	add("getlastmodified", modified.UTC().Format(http.TimeFormat))
	add("lockdiscovery", activeLock)
	add("supportedlock", "<D:lockentry><D:lockscope><D:exclusive/></D:lockscope><D:locktype><D:write/></D:locktype></D:lockentry>")
	if record.Kind == stardust.KindDirectory {
		add("resourcetype", "<D:collection/>")
		return list
	}
	add("resourcetype", "")
	add("getcontentlength", strconv.FormatInt(record.Size, 10))
	add("getcontenttype", escape(contentType(record)))
	add("getetag", etagOf(record))
	return list
}

// properties returns a node's client-defined properties. The root has none.
func (f *fileSystem) properties(record stardust.Record) (map[xml.Name]webdav.Property, error) {
	if record.Entity == 0 {
		return nil, nil
	}
	document, err := nodes.Attributes(f.tree, record.Entity)
	if err != nil {
		return nil, f.pathError("properties", record.Name, err)
	}
	defer func() { _ = document.Close() }() // this Close cannot fail
	all, err := documents.Root(document)
	if err != nil {
		return nil, f.pathError("properties", record.Name, err)
	}
	value, ok := all.Member(attributeProperties)
	if !ok {
		return nil, nil
	}
	var kept map[string]property
	if json.Unmarshal(dust.AppendJSON(nil, value), &kept) != nil {
		return nil, nil // the attribute has a form that WebDAV did not write
	}
	properties := make(map[xml.Name]webdav.Property, len(kept))
	for key, p := range kept {
		space, local, ok := strings.Cut(strings.TrimPrefix(key, "{"), "}")
		if !ok {
			continue
		}
		name := xml.Name{Space: space, Local: local}
		if !isWellFormedProperty(name, p.XML) {
			continue // not written by a WebDAV client
		}
		properties[name] = webdav.Property{XMLName: name, Lang: p.Lang, InnerXML: []byte(p.XML)}
	}
	return properties, nil
}

// patchProperties sets and removes properties, all or none.
func (f *fileSystem) patchProperties(name string, record stardust.Record, patches []webdav.Proppatch) ([]webdav.Propstat, error) {
	changes := map[string]any{}
	members := map[string]any{attributeProperties: changes}
	done := webdav.Propstat{Status: http.StatusOK}
	for _, patch := range patches {
		for _, p := range patch.Props {
			key := "{" + p.XMLName.Space + "}" + p.XMLName.Local
			done.Props = append(done.Props, webdav.Property{XMLName: p.XMLName})
			switch {
			case patch.Remove:
				changes[key] = nil
			case !isWellFormedProperty(p.XMLName, string(p.InnerXML)):
				done.Status = http.StatusConflict // as RFC 4918 says of a value that makes no sense
			case p.XMLName == windowsTime, p.XMLName == ownCloudTime:
				at, ok := parseTime(p.XMLName, string(p.InnerXML))
				if !ok {
					done.Status = http.StatusConflict
				}
				members[attributes.NameFile] = map[string]string{"mtime": storedTime(at)}
				changes[key] = property{} // a listing fills in the time that the node has then
			default:
				changes[key] = property{string(p.InnerXML), p.Lang}
			}
		}
	}
	if record.Entity == 0 {
		done.Status = http.StatusForbidden
	}
	if done.Status != http.StatusOK {
		return []webdav.Propstat{done}, nil
	}
	err := f.mergeAttributes(name, members)
	switch {
	case errors.Is(err, stardust.StatusInvalidArgument): // the properties are too large, or not valid text
		done.Status = http.StatusInsufficientStorage
	case err != nil:
		return nil, f.pathError("properties", record.Name, err)
	}
	return []webdav.Propstat{done}, nil
}

// toDocument converts a value to a stardust.Document, by way of JSON.
func toDocument(members any) (*stardust.Document, error) {
	text, err := json.Marshal(members)
	if err != nil {
		return nil, err
	}
	return stardust.Parse(text, stardust.JSON)
}

// mergeAttributes merges members into the attributes of a node.
func (f *fileSystem) mergeAttributes(name string, members any) error {
	patch, err := toDocument(members)
	if err != nil {
		return err
	}
	defer func() { _ = patch.Close() }() // this Close cannot fail
	_, err = f.commit(func(b *stardust.Batch) error { return b.Patch(f.grant.Path(trimSlashes(name)), patch, nil) })
	return err
}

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

// requestedModTime returns the time that a client gives a file, zero when it gives none.
func requestedModTime(r *http.Request) (time.Time, error) {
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

// parseTime parses the value of a property that sets the modification time.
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

// storedTime converts a time to the form in which a file's attribute stores it.
func storedTime(at time.Time) string { return at.UTC().Format(time.RFC3339Nano) }

// attributesWithTime returns the attributes that give a file the request's time, nil if it has none. A write replaces all file
// attributes, so the result includes the old permissions.
func (f *fileSystem) attributesWithTime(name string) (*stardust.FileAttributes, error) {
	if f.modified.IsZero() {
		return nil, nil
	}
	var old stardust.FileAttributes
	record, err := f.resolve(name)
	if err == nil {
		if old, err = nodes.FileAttributes(f.tree, record.Entity); err != nil {
			return nil, err
		}
	} // the put finds any other error again
	return &stardust.FileAttributes{HasMode: old.HasMode, Mode: old.Mode, ModTime: f.modified}, nil
}

// withRequestedTime returns the attributes for a copy, with the request's time if it has one.
func (f *fileSystem) withRequestedTime(all *stardust.Document) (*stardust.Document, error) {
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
	return toDocument(members)
}
