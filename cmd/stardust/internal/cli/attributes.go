package cli

import (
	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/dust"
	"github.com/stardustdb/stardust/internal/base/parse"
	"github.com/stardustdb/stardust/internal/db/query"
)

// ParseAttributes reads the attributes of put or the patch of patch. Each text may be a file's, with its byte order mark.
func ParseAttributes(e *Env, typed ...string) (*stardust.Document, error) {
	texts := make([]string, len(typed))
	for i, one := range typed {
		texts[i] = string(parse.Text([]byte(one)))
	}
	attributes, err := query.ParseAttributes(texts, func(advice string) { e.Notice("%s", advice) })
	if err != nil {
		return nil, err
	}
	return stardust.Parse(dust.AppendJSON(nil, attributes), stardust.JSON)
}
