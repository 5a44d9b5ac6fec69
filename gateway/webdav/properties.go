package webdav

import (
	"encoding/json"
	"encoding/xml"
	"errors"
	"net/http"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/webdav"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/attributes"
)

// attribute has the properties that clients define: members named
// "{NAMESPACE}NAME" with their XML.
const attribute = attributes.NameDAV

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
	return f.files.patch(f.name, f.record, patches)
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
	add("getetag", tag(record))
	return list
}

// properties returns a node's client-defined properties. The root has none.
func (f *files) properties(record stardust.Record) (map[xml.Name]webdav.Property, error) {
	if record.Entity == 0 {
		return nil, nil
	}
	document, err := f.tree.Attributes(record.Entity)
	if err != nil {
		return nil, f.fail("properties", record.Name, err)
	}
	defer func() { _ = document.Close() }() // always nil
	all, err := document.Root()
	if err != nil {
		return nil, f.fail("properties", record.Name, err)
	}
	value, ok := all.Member(attribute)
	if !ok {
		return nil, nil
	}
	var kept map[string]property
	if text, err := value.MarshalJSON(); err != nil || json.Unmarshal(text, &kept) != nil {
		return nil, nil // of another form
	}
	properties := make(map[xml.Name]webdav.Property, len(kept))
	for key, p := range kept {
		space, local, ok := strings.Cut(strings.TrimPrefix(key, "{"), "}")
		if !ok {
			continue
		}
		name := xml.Name{Space: space, Local: local}
		if !wellFormed(name, p.XML) {
			continue // not written by a WebDAV client
		}
		properties[name] = webdav.Property{XMLName: name, Lang: p.Lang, InnerXML: []byte(p.XML)}
	}
	return properties, nil
}

// patch sets and removes properties, all or none.
func (f *files) patch(name string, record stardust.Record, patches []webdav.Proppatch) ([]webdav.Propstat, error) {
	changes := map[string]any{}
	members := map[string]any{attribute: changes}
	done := webdav.Propstat{Status: http.StatusOK}
	for _, patch := range patches {
		for _, p := range patch.Props {
			key := "{" + p.XMLName.Space + "}" + p.XMLName.Local
			done.Props = append(done.Props, webdav.Property{XMLName: p.XMLName})
			switch {
			case patch.Remove:
				changes[key] = nil
			case !wellFormed(p.XMLName, string(p.InnerXML)):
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
	err := f.merge(name, members)
	switch {
	case errors.Is(err, stardust.StatusInvalidArgument): // too much, or no text
		done.Status = http.StatusInsufficientStorage
	case err != nil:
		return nil, f.fail("properties", record.Name, err)
	}
	return []webdav.Propstat{done}, nil
}

// document returns members as the database takes them.
func document(members any) (*stardust.Document, error) {
	text, err := json.Marshal(members)
	if err != nil {
		return nil, err
	}
	return stardust.Parse(text, stardust.JSON)
}

// merge merges members into the attributes of a node.
func (f *files) merge(name string, members any) error {
	patch, err := document(members)
	if err != nil {
		return err
	}
	defer func() { _ = patch.Close() }() // always nil
	_, err = f.commit(func(b *stardust.Batch) error { return b.Patch(f.grant.Path(clean(name)), patch, 0) })
	return err
}
