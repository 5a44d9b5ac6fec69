package api_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/gateway/api"
	"github.com/stardustdb/stardust/internal/gateway/grant"
	"github.com/stardustdb/stardust/internal/storage/chunk"
)

func TestSharingIsFoundWhereverTheClientMayLook(t *testing.T) {
	db := openDB(t)
	zeros := string(make([]byte, chunk.Max)) // zeros are cut only at the largest size
	revisions := map[string]int64{}
	for _, file := range [][2]string{{"team/z/file", zeros + "end"}, {"team/z/near", "end"}, {"team/copy", zeros + "end"}, {"far/twice", zeros + zeros}, {"unrelated", "x"}} {
		record, err := db.Tree().Put(file[0], strings.NewReader(file[1]), &stardust.PutOptions{Parents: true})
		if err != nil {
			t.Fatal(err)
		}
		revisions[file[0]] = record.Revision
	}
	h := api.New(db, nil)
	for name, test := range map[string]struct {
		grant  grant.Grant
		path   string
		effort int
		want   string
	}{
		"everything":    {grant.Grant{}, "team/z/file", 0, "{[{4194304 true} {3 true}] [{/far/twice 4194304} {/team/z/near 3}] [/team/copy] 4 true}"},
		"a directory":   {grant.Grant{Root: "team"}, "z/file", 0, "{[{4194304 false} {3 true}] [{/z/near 3}] [/copy] 2 true}"},
		"one file":      {grant.Grant{Root: "team/z/file"}, "", 0, "{[{4194304 false} {3 false}] [] [] 0 true}"},
		"a revision":    {grant.Grant{At: revisions["team/z/near"]}, "team/z/file", 0, "{[{4194304 false} {3 true}] [{/team/z/near 3}] [] 1 true}"},
		"little effort": {grant.Grant{}, "team/z/file", 3, "{[{4194304 false} {3 true}] [{/team/z/near 3}] [] 1 false}"},
	} {
		got, err := connect(t, serve(t, h, &test.grant)).Sharing(t.Context(), test.path, 0, test.effort)
		if err != nil || fmt.Sprint(got) != test.want {
			t.Errorf("%s: %v, %v; want %s", name, got, err, test.want)
		}
	}
}
