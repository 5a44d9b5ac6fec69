package reads

import (
	"strconv"
	"strings"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/core"
)

// IsNumberOrTag reports whether the name of a revision is a number or a tag, as opposed to a time or "latest".
func IsNumberOrTag(db *stardust.DB, name string) bool {
	name = strings.TrimSpace(name)
	if _, err := strconv.ParseUint(name, 10, 63); err == nil {
		return true
	}
	_, err := (*core.DB)(db).TagRevision(name)
	return err == nil
}
