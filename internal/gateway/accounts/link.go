package accounts

import (
	"crypto/rand"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/stardustdb/stardust/internal/gateway/grant"
)

// Link lets whoever has it read a file or directory, until it expires.
type Link struct {
	Root     string    `json:"r"`           // the path in the tree
	At       int64     `json:"a,omitempty"` // the revision; zero is the present
	Database string    `json:"d,omitempty"` // its name, where a server has several
	Expires  time.Time `json:"e"`
	// Made is when the link was made. Without a time, a link to the present shows whatever has its path.
	Made time.Time `json:"m,omitzero"`

	// ID names a stored link in lists and revocations. It is no secret.
	ID string `json:"id,omitempty"`
	// DatabaseID is the [Database.ID] of the only database that the link opens. Empty means the one in
	// which the link is first visited.
	DatabaseID string `json:"databaseId,omitempty"`
	// Entity is the node that was shared. Zero means the one that was at Root when the link
	// was made.
	Entity int64 `json:"entity,omitempty"`
	// Revision is the database's latest when the link was made or passed on. Zero means that Made tells.
	Revision int64 `json:"revision,omitempty"`
	// Ended says that a server has seen its target deleted or moved; see [File.EndLinks].
	Ended bool `json:"ended,omitempty"`
	// Maker and MakerAccount are the Name and Account in the grant of the user or token that
	// made the link, and empty for whoever manages the file.
	Maker        string `json:"maker,omitempty"`
	MakerAccount string `json:"makerAccount,omitempty"`
}

// MadeBy reports whether the user or token of a grant made the link.
func (l *Link) MadeBy(g *grant.Grant) bool {
	return l.Maker != "" && l.Maker == g.Name && l.MakerAccount == g.Account
}

// IsFor reports whether the link may open the database with an ID.
func (l *Link) IsFor(databaseID string) bool { return l.DatabaseID == "" || l.DatabaseID == databaseID }

// storedLink is a share link as the accounts file stores it.
type storedLink struct {
	Link
	SHA256 string `json:"sha256"` // the digest of the link's text, in hexadecimal digits
}

var (
	// ErrLink says that a link is not this server's, or has expired.
	ErrLink = errors.New("the link is wrong or has expired")
	// ErrTooManyLinks says that a user or token has [MaxLinks] links.
	ErrTooManyLinks = errors.New("this account has too many links: revoke some")
)

// MaxLinks is the most links that one user or token may have at a time.
const MaxLinks = 1000

// idLength is the length of the ID of a stored link or a user: 60 random bits.
const idLength = 12

func newID() string { return strings.ToLower(rand.Text()[:idLength]) }

// AddLink stores a link, sets its ID, and returns its text, a secret that the file does not
// keep. Links that had expired at l.Made are dropped. It returns [ErrTooManyLinks], or
// [ErrLink] if the link's maker may not read its Root.
func (f *File) AddLink(l *Link) (text string, err error) {
	l.ID, text = newID(), strings.ToLower(rand.Text())
	err = f.change(func(c *fileContent) error {
		c.Links = slices.DeleteFunc(c.Links, func(old storedLink) bool { return !l.Made.Before(old.Expires) })
		c.Revoked = slices.DeleteFunc(c.Revoked, func(old revokedLink) bool { return !l.Made.Before(old.Expires) })
		if c.countLinksOfSameMaker(l) >= MaxLinks {
			c.Links = slices.DeleteFunc(c.Links, func(old storedLink) bool { return old.Ended })
		}
		switch {
		case !c.makerMayRead(l):
			return ErrLink
		case l.Maker != "" && c.countLinksOfSameMaker(l) >= MaxLinks:
			return ErrTooManyLinks
		}
		c.Links = append(c.Links, storedLink{*l, secretDigest(text)})
		return nil
	})
	return text, err
}

// countLinksOfSameMaker counts the stored links that have the same maker as l.
func (c *fileContent) countLinksOfSameMaker(l *Link) (n int) {
	for i := range c.Links {
		if old := &c.Links[i]; old.Maker == l.Maker && old.MakerAccount == l.MakerAccount {
			n++
		}
	}
	return n
}

// Links returns the stored links that are in force, the oldest first.
func (f *File) Links(now time.Time) []Link {
	return slices.DeleteFunc(f.AllLinks(now), func(l Link) bool { return l.Ended })
}

// AllLinks is [File.Links] with the links that are marked as Ended, until they expire.
func (f *File) AllLinks(now time.Time) []Link {
	c := f.current(now)
	var links []Link
	for i := range c.Links {
		if l := &c.Links[i].Link; now.Before(l.Expires) && c.makerMayRead(l) {
			links = append(links, *l)
		}
	}
	return links
}

// CheckLink returns the link that a text stands for, or [ErrLink].
func (f *File) CheckLink(text, database string, now time.Time) (*Link, error) {
	c := f.inForce(now)
	l := c.parseSignedLink(text)
	if l == nil {
		want := secretDigest(text)
		if i := slices.IndexFunc(c.Links, func(s storedLink) bool { return s.SHA256 == want }); i >= 0 {
			l = new(c.Links[i].Link)
		}
	}
	if l == nil || l.Ended || l.Database != database || !now.Before(l.Expires) || !c.makerMayRead(l) {
		return nil, ErrLink
	}
	return l, nil
}

// BindLink sets the Entity of a stored link. It returns [ErrLink] unless there is one without.
func (f *File) BindLink(id string, entity int64) error {
	return f.change(func(c *fileContent) error {
		if i := slices.IndexFunc(c.Links, func(s storedLink) bool { return s.ID == id && s.Entity == 0 }); i >= 0 {
			c.Links[i].Entity = entity
			return nil
		}
		return ErrLink
	})
}

// PassLink gives a stored link the Entity and Revision of a save. It returns [ErrLink] unless there
// is one with an earlier Revision.
func (f *File) PassLink(id string, entity, revision int64) error {
	return f.change(func(c *fileContent) error {
		i := slices.IndexFunc(c.Links, func(s storedLink) bool { return s.ID == id && s.Revision < revision })
		if i < 0 {
			return ErrLink
		}
		c.Links[i].Entity, c.Links[i].Revision = entity, revision
		return nil
	})
}

// EndLinks marks stored links as Ended, given their IDs; unknown ones are ignored. Such a link no
// longer works, but revoking it still succeeds.
func (f *File) EndLinks(ids ...string) error {
	return f.change(func(c *fileContent) error {
		for i := range c.Links {
			if slices.Contains(ids, c.Links[i].ID) {
				c.Links[i].Ended = true
			}
		}
		return nil
	})
}

// RevokeLink ends one link, given by its ID or its text. It returns [ErrLink] if there is none.
func (f *File) RevokeLink(idOrText string) error {
	return f.change(func(c *fileContent) error {
		if l := c.parseSignedLink(idOrText); l != nil {
			c.Revoked = append(c.Revoked, revokedLink{signedLinkID(idOrText), l.Expires})
			return nil
		}
		n, sum := len(c.Links), secretDigest(idOrText)
		c.Links = slices.DeleteFunc(c.Links, func(s storedLink) bool { return s.ID == idOrText || s.SHA256 == sum })
		if len(c.Links) == n {
			return ErrLink
		}
		return nil
	})
}

// Revoke ends every link.
func (f *File) Revoke() error {
	return f.change(func(c *fileContent) error {
		c.Links, c.LinkKey, c.Revoked = nil, nil, nil
		return nil
	})
}

// makerMayRead reports whether a link's maker still exists and may read what it shows.
func (c *fileContent) makerMayRead(l *Link) bool {
	reads := func(g *grant.Grant) bool {
		_, inside := g.Relative(l.Root)
		return l.MadeBy(g) && inside
	}
	return l.Maker == "" ||
		slices.ContainsFunc(c.Users, func(u User) bool { return u.Name == l.Maker && reads(u.grant()) }) ||
		slices.ContainsFunc(c.Tokens, func(t Token) bool { return t.Name == l.Maker && reads(t.grant()) })
}

// endOrphanedLinks ends the links of an account that was removed or restricted, so that they do not come back with a
// new account of that name. Signed links end too, since their makers are unknown.
func (c *fileContent) endOrphanedLinks() {
	c.Links = slices.DeleteFunc(c.Links, func(s storedLink) bool { return !c.makerMayRead(&s.Link) })
	c.LinkKey, c.Revoked = nil, nil
}
