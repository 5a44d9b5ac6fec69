package programs

import (
	"testing"

	"github.com/stardustdb/stardust"
)

func TestCreatePublishesItsUploadsInItsCommitOrNotAtAll(t *testing.T) {
	eachKind(t, func(t *testing.T, db *stardust.DB) {
		tree := db.Tree()
		uploadOf := func(to stardust.Tree, text string) *stardust.Upload {
			upload, err := to.Upload()
			ok(t, err)
			t.Cleanup(func() { _ = upload.Close() })
			ok(t, errorOf(upload.Write([]byte(text))))
			return upload
		}
		made, err := tree.Create(stardust.NewNode{Name: "d"}, stardust.NewNode{Name: "a", Under: 1, Upload: uploadOf(tree, "first")})
		ok(t, err)
		wantContent(t, tree, "d/a", "first")

		lost := func() stardust.NewNode { return stardust.NewNode{Name: "b", Upload: uploadOf(tree, "lost")} }
		wantCode(t, errorOf(tree.Create(lost(), stardust.NewNode{Name: "d"})), stardust.CodeNameTaken)
		for _, second := range []stardust.NewNode{
			{Name: "c", Under: 1},
			{Name: "c", Upload: uploadOf(tree, "both"), Digest: &made[1].Digest},
			{Name: "c", Upload: uploadOf(openPlain(t).Tree(), "foreign")},
		} {
			wantCode(t, errorOf(tree.Create(lost(), second)), "invalid_argument")
		}
		info, err := db.Info()
		if err != nil || info.Payloads != 1 || info.LastRevision != made[1].Revision {
			t.Errorf("after the refusals: %+v, %v", info, err)
		}
		ok(t, errorOf(tree.Create(lost())))
		wantContent(t, tree, "b", "lost")
		wantSound(t, db)
	})
}
