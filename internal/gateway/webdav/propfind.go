package webdav

import (
	"cmp"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"path"
	"slices"
	"strings"

	"golang.org/x/net/webdav"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/nodes"
)

// propfind is the request body of a PROPFIND (RFC 4918, section 9.1).
type propfind struct {
	XMLName xml.Name       `xml:"DAV: propfind"`
	All     *struct{}      `xml:"DAV: allprop"`
	Names   *struct{}      `xml:"DAV: propname"`
	Some    *propertyNames `xml:"DAV: prop"`
	Include *propertyNames `xml:"DAV: include"`
}

type propertyNames struct {
	List []struct{ XMLName xml.Name } `xml:",any"`
}

// parsePropfind parses a PROPFIND body. An empty one asks for all properties.
func parsePropfind(body []byte) (*propfind, error) {
	q := new(propfind)
	if len(body) == 0 {
		q.All = new(struct{})
		return q, nil
	}
	if err := xml.Unmarshal(body, q); err != nil {
		return nil, err
	}
	all, names, some := q.All != nil, q.Names != nil, q.Some != nil
	if all && names || (all || names) == some || q.Include != nil && !all || some && len(q.Some.List) == 0 {
		return nil, errors.New("a propfind must have one of allprop, propname and prop")
	}
	for _, name := range q.requestedNames() {
		if !isWellFormedProperty(name, "") {
			return nil, fmt.Errorf("%q is not the name of a property", name.Local)
		}
	}
	return q, nil
}

// requestedNames returns the properties that are asked for by name.
func (q *propfind) requestedNames() (names []xml.Name) {
	if given := cmp.Or(q.Some, q.Include); given != nil {
		for _, p := range given.List {
			names = append(names, p.XMLName)
		}
	}
	return names
}

// propfind answers PROPFIND from one revision, as a stream. The protocol's library
// holds a whole directory in memory, and silently omits entries it cannot read, which a
// client that synchronizes takes for deletions.
func (f *fileSystem) propfind(w http.ResponseWriter, r *http.Request, name string) {
	depth, known := map[string]int{"0": 0, "1": 1, "infinity": math.MaxInt, "": math.MaxInt}[r.Header.Get("Depth")]
	if !known {
		http.Error(w, "Depth must be 0, 1 or infinity", http.StatusBadRequest)
		return
	}
	var q *propfind
	body, err := io.ReadAll(r.Body)
	if err == nil {
		q, err = parsePropfind(body)
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	l := propfindWriter{fileSystem: f, question: q, named: q.requestedNames(), out: &multistatus{w: w}, lockOf: f.lockDiscovery()}
	switch err := l.run(name, depth); {
	case err == nil:
	case !l.out.begun:
		f.refuse(w, "propfind", name, err)
	default:
		if r.Context().Err() == nil {
			f.handler.options.Logger.Error("webdav: listing aborted", "path", r.URL.Path, "error", err)
		}
		panic(http.ErrAbortHandler) // only the end of the connection can tell the client
	}
}

// propfindWriter holds the state of one PROPFIND while its answer is written.
type propfindWriter struct {
	*fileSystem
	question *propfind
	named    []xml.Name
	out      *multistatus
	lockOf   func(name string) string
}

func (l *propfindWriter) run(name string, depth int) (err error) {
	if l.grant.At == 0 {
		now, err := l.handler.db.Snapshot()
		if err != nil {
			return err
		}
		l.tree = now.Tree().WithContext(l.ctx)
	}
	var top nodes.Described
	if top.Record, err = l.resolve(name); err != nil {
		return err
	}
	if top.File, err = nodes.FileAttributes(l.tree, top.Entity); err != nil {
		return err
	}
	if trimSlashes(name) == "" {
		top.Name = "" // hide the name of the directory that the client is confined to
	}
	if err := l.walk(path.Join("/", l.handler.options.Prefix, name), &top, depth); err != nil {
		return err
	}
	return l.out.close()
}

// walk describes a node, and what is beneath it down to a depth.
func (l *propfindWriter) walk(href string, node *nodes.Described, depth int) error {
	directory := node.Kind == stardust.KindDirectory
	if directory && href != "/" {
		href += "/"
	}
	if err := l.describe(href, node); err != nil || !directory || depth == 0 {
		return err
	}
	for child, err := range nodes.DescribedChildren(l.tree, node.Entity) {
		if err == nil {
			err = l.walk(href+child.Name, &child, depth-1)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// describe adds the requested properties of one node to the answer.
func (l *propfindWriter) describe(href string, node *nodes.Described) error {
	modified, err := l.modifiedAt(node)
	if err != nil {
		return err
	}
	has := liveProperties(node.Record, modified, l.lockOf(strings.TrimPrefix(href, l.handler.options.Prefix)))
	lacks := func(name xml.Name) bool {
		return !slices.ContainsFunc(has, func(p webdav.Property) bool { return p.XMLName == name })
	}
	if l.question.Some == nil || slices.ContainsFunc(l.named, lacks) {
		dead, err := l.properties(node.Record)
		if err != nil {
			return err
		}
		for name, p := range dead {
			if name == windowsTime || name == ownCloudTime {
				p.InnerXML = []byte(formatTime(name, modified))
			}
			has = append(has, p)
		}
	}
	var missing []webdav.Property
	for _, name := range l.named {
		if lacks(name) {
			missing = append(missing, webdav.Property{XMLName: name})
		}
	}
	switch {
	case l.question.Some != nil:
		has = slices.DeleteFunc(has, func(p webdav.Property) bool { return !slices.Contains(l.named, p.XMLName) })
	case l.question.Names != nil:
		for i := range has {
			has[i] = webdav.Property{XMLName: has[i].XMLName}
		}
	}
	return l.out.add(href, has, missing)
}
