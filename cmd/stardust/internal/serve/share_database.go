package serve

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/gateway/accounts"
)

// databasePlace returns a database's absolute path, or its URL without credentials.
func databasePlace(database string) string {
	if open.IsBucket(database) {
		return open.Redacted(database)
	}
	if absolute, err := filepath.Abs(database); err == nil {
		return absolute
	}
	return database
}

// chooseDatabase returns the database that a new link is for, among those that were served with its accounts.
// wanted is the value of --database. The result has no ID if no server has listed any database yet.
func chooseDatabase(served []accounts.Database, wanted string) (accounts.Database, error) {
	matches := slices.DeleteFunc(slices.Clone(served), func(d accounts.Database) bool {
		return d.Name != wanted && (wanted == "" || d.ID != wanted && d.File != databasePlace(wanted))
	})
	isAnother := func(d accounts.Database) bool { return d.ID != matches[0].ID || d.Name != matches[0].Name }
	switch {
	case slices.ContainsFunc(matches, isAnother):
		return accounts.Database{}, ui.Usagef("these accounts have served several databases, so give --database with the file or ID of one: %s", listDatabases(matches))
	case len(matches) > 0:
		return matches[0], nil
	case wanted == "" && len(served) > 0:
		return accounts.Database{}, ui.Usagef("these accounts serve databases under their names, so give --database with the file of one: %s", listDatabases(served))
	case len(served) > 0 || strings.ContainsAny(wanted, `/\`) || isRegularFile(wanted):
		return accounts.Database{}, ui.Usagef("--database: no server has served %s with these accounts; start its server first", ui.Quote(open.Redacted(wanted)))
	}
	return accounts.Database{Name: wanted}, nil
}

func isRegularFile(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular()
}

func listDatabases(databases []accounts.Database) string {
	var list []string
	for _, d := range databases {
		list = append(list, ui.Quote(d.File)+" on "+d.Host+" (ID "+d.ID+")")
	}
	return strings.Join(list, ", ")
}
