package webdav

import (
	"bytes"
	"crypto/rand"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path"
	"strconv"
	"strings"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/status"
)

// maxTimeout is the longest that a lock lasts without renewal, whatever the client
// requests: a vanished client must not lock others out forever.
const maxTimeout = 24 * time.Hour

// tokenScheme begins tokens, which are URIs. Short tokens help: litmus, and possibly
// other clients, allow only 200 bytes for a condition with a token and two entity tags.
const tokenScheme = "lock:"

var ownerName = xml.Name{Space: davSpace, Local: "owner"}

// lockinfo is the request body of a LOCK (RFC 4918, section 9.10).
type lockinfo struct {
	XMLName   xml.Name  `xml:"lockinfo"`
	Exclusive *struct{} `xml:"lockscope>exclusive"`
	Shared    *struct{} `xml:"lockscope>shared"`
	Write     *struct{} `xml:"locktype>write"`
	Owner     lockOwner `xml:"owner"`
}

// lockOwner is a client's description of a lock's owner, as XML that needs none of the request's namespace declarations.
type lockOwner string

// UnmarshalXML implements xml.Unmarshaler.
func (o *lockOwner) UnmarshalXML(d *xml.Decoder, _ xml.StartElement) error {
	var b strings.Builder
	for depth := 0; ; {
		token, err := d.Token()
		if err != nil {
			return err
		}
		switch token := token.(type) {
		case xml.CharData:
			b.WriteString(escape(string(token)))
		case xml.StartElement:
			depth++
			fmt.Fprintf(&b, `<%s xmlns="%s">`, token.Name.Local, escape(token.Name.Space))
		case xml.EndElement:
			if depth--; depth < 0 {
				*o = lockOwner(b.String())
				return nil
			}
			fmt.Fprintf(&b, "</%s>", token.Name.Local)
		}
	}
}

// parseTimeout parses the header Timeout of a LOCK.
func parseTimeout(header string) (time.Duration, error) {
	first, _, _ := strings.Cut(header, ",")
	if first = strings.TrimSpace(first); first == "" || first == "Infinite" {
		return maxTimeout, nil
	}
	digits, ok := strings.CutPrefix(first, "Second-")
	seconds, err := strconv.ParseUint(digits, 10, 64)
	if !ok || err != nil && !errors.Is(err, strconv.ErrRange) {
		return 0, errors.New("the header Timeout must be Infinite, or Second- and a number")
	}
	return time.Duration(min(seconds, uint64(maxTimeout/time.Second))) * time.Second, nil
}

// readLock parses a LOCK request. info is nil if the request refreshes a lock.
func readLock(r *http.Request) (info *lockinfo, lasts time.Duration, err error) {
	if lasts, err = parseTimeout(r.Header.Get("Timeout")); err != nil {
		return nil, 0, err
	}
	body, err := io.ReadAll(r.Body)
	switch depth := r.Header.Get("Depth"); {
	case err != nil:
		return nil, 0, err
	case len(bytes.TrimSpace(body)) == 0 && r.Header.Get("If") == "":
		return nil, 0, errors.New("a LOCK needs a lockinfo, or the token to refresh in the header If")
	case len(bytes.TrimSpace(body)) == 0:
		return nil, lasts, nil
	case depth != "" && depth != "0" && depth != "infinity":
		return nil, 0, errors.New("the Depth of a lock must be 0 or infinity")
	}
	if err := xml.Unmarshal(body, &info); err != nil {
		return nil, 0, err
	}
	if info.Write == nil || (info.Exclusive == nil) == (info.Shared == nil) || !isWellFormedProperty(ownerName, string(info.Owner)) {
		return nil, 0, errors.New("a lockinfo needs one lockscope, the locktype write, and an owner that is well-formed")
	}
	return info, lasts, nil
}

// lock answers LOCK. It makes an empty file where there is none.
func (f *fileSystem) lock(w http.ResponseWriter, r *http.Request, name string) {
	info, lasts, err := readLock(r)
	switch {
	case err != nil:
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	case info != nil && info.Shared != nil:
		http.Error(w, "locks are exclusive here", http.StatusNotImplemented)
		return
	}
	locks, now := f.handler.locks, f.handler.locks.now()
	one := lock{lockScope: lockScope{f.lockPath(name), r.Header.Get("Depth") == "0"}, User: f.grant.Name, Account: &f.grant.Account, Ends: now.Add(lasts)}
	c, err := f.plannedChange(r, name, "")
	switch {
	case err != nil:
	case info == nil:
		one, err = locks.refresh(c, one.Root, one.Ends)
	default:
		one.Token, one.Owner = tokenScheme+rand.Text(), string(info.Owner)
		if err = locks.beginChange(c, &one); err == nil {
			defer locks.endChange(c)
		}
	}
	if err != nil {
		f.refuseChange(w, err)
		return
	}
	status := http.StatusOK
	if info != nil && !f.existed {
		status = http.StatusCreated
		if !f.createEmptyFile(w, name) {
			_ = locks.afterRemove(one.Root) // on failure the lock still ends, since its file is missing
			return
		}
	}
	if info != nil {
		locked, err := f.resolve(name)
		if err != nil {
			_ = locks.unlock(one.Token, one.User, one.lockScope) // it fails only to save that
			f.refuse(w, "lock", name, err)
			return
		}
		f.noteContent(name, locked)
		w.Header().Set("Lock-Token", "<"+one.Token+">")
	}
	writeXML(w, status, "prop", "<D:lockdiscovery>"+f.activeLockXML(&one, now)+"</D:lockdiscovery>")
}

// createEmptyFile makes the file that a lock is for, or answers why not.
func (f *fileSystem) createEmptyFile(w http.ResponseWriter, name string) bool {
	_, err := f.tree.WriteFile(f.grant.Path(name), nil, &stardust.PutOptions{New: true})
	switch {
	case err == nil, status.HasCode(err, stardust.CodeNameTaken):
		return true
	case errors.Is(err, stardust.StatusNotFound):
		http.Error(w, "the directory is missing", http.StatusConflict)
	default:
		f.refuse(w, "lock", name, err)
	}
	return false
}

// unlock answers UNLOCK. Any name will do, since the file may have moved.
func (f *fileSystem) unlock(w http.ResponseWriter, r *http.Request) {
	p := ifParser{r.Header.Get("Lock-Token")}
	token, ok := p.consumeBracketed("<", ">")
	if !ok || !p.atEnd() {
		http.Error(w, "the header Lock-Token must have a token between < and >", http.StatusBadRequest)
	} else if err := f.handler.locks.unlock(token, f.grant.Name, lockScope{Root: f.lockPath("")}); err != nil {
		f.refuseChange(w, err)
	} else {
		w.WriteHeader(http.StatusNoContent)
	}
}

// activeLockXML describes a lock. Only its holder sees the token, and nobody sees an owner from
// outside of their grant.
func (f *fileSystem) activeLockXML(one *lock, now time.Time) string {
	var b strings.Builder
	depth := "infinity"
	if one.ZeroDepth {
		depth = "0"
	}
	fmt.Fprintf(&b, "<D:activelock><D:locktype><D:write/></D:locktype><D:lockscope><D:exclusive/></D:lockscope><D:depth>%s</D:depth>", depth)
	_, inside := f.grant.Relative(one.Root)
	if inside {
		fmt.Fprintf(&b, "<D:owner>%s</D:owner>", one.Owner)
	}
	fmt.Fprintf(&b, "<D:timeout>Second-%d</D:timeout>", max(0, one.Ends.Sub(now)/time.Second))
	if inside && f.grant.Write && one.heldBy(f.grant.Name) {
		fmt.Fprintf(&b, "<D:locktoken><D:href>%s</D:href></D:locktoken>", escape(one.Token))
	}
	fmt.Fprintf(&b, "<D:lockroot><D:href>%s</D:href></D:lockroot></D:activelock>", f.href(one.Root))
	return b.String()
}

// lockDiscovery returns a function that describes the lock of a name as it is now, "" for none.
func (f *fileSystem) lockDiscovery() func(name string) string {
	now, byRoot := f.handler.locks.now(), make(map[string]*lock)
	for _, one := range f.handler.locks.all() {
		byRoot[one.Root] = &one
	}
	return func(name string) string {
		if len(byRoot) == 0 || f.grant.At != 0 {
			return ""
		}
		lockPath := f.lockPath(name)
		for at, below := lockPath, ""; at != below; at, below = path.Dir(at), at {
			if one := byRoot[at]; one != nil && one.covers(lockPath) {
				return f.activeLockXML(one, now)
			}
		}
		return ""
	}
}
