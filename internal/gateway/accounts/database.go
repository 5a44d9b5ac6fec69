package accounts

import (
	"slices"
	"time"
)

// Database is one that a server has served with these accounts. The file lists them so that a link can be
// made for one of them without opening it.
type Database struct {
	// ID is the same for a database and its clones; see [Link.DatabaseID].
	ID string `json:"id"`
	// Name begins the database's addresses, where its server has several.
	Name string `json:"name,omitempty"`
	// Host is the server's machine, and File the database's absolute path there, or its URL. Both may be empty.
	Host string `json:"host,omitempty"`
	File string `json:"file,omitempty"`
}

// Databases returns the databases that were served with these accounts.
func (f *File) Databases() []Database { return f.current(time.Time{}).Databases }

// NoteDatabase records a database that is being served, in place of the one that was served from the same file. formerID
// is the ID that the database had while it was empty. Links that have that ID get the new one.
func (f *File) NoteDatabase(d Database, formerID string) error {
	// The host is not compared, since a container gets another at each start.
	isSame := func(old Database) bool { return old.ID == d.ID && old.Name == d.Name && old.File == d.File }
	if slices.ContainsFunc(f.Databases(), isSame) {
		return nil
	}
	return f.change(func(c *fileContent) error {
		c.Databases = append(slices.DeleteFunc(c.Databases, func(old Database) bool {
			return isSame(old) || old.ID == formerID || d.File != "" && old.File == d.File && old.Host == d.Host
		}), d)
		for i := range c.Links {
			if formerID != "" && c.Links[i].DatabaseID == formerID {
				c.Links[i].DatabaseID = d.ID
			}
		}
		return nil
	})
}

// ClaimLink sets the DatabaseID of a stored link, given the link's ID. It returns [ErrLink] if there is no such
// link, or if that belongs to another database.
func (f *File) ClaimLink(id, databaseID string) error {
	return f.change(func(c *fileContent) error {
		i := slices.IndexFunc(c.Links, func(s storedLink) bool { return s.ID == id && s.IsFor(databaseID) })
		if i < 0 {
			return ErrLink
		}
		c.Links[i].DatabaseID = databaseID
		return nil
	})
}
