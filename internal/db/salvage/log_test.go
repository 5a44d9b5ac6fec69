package salvage_test

import (
	"slices"
	"testing"

	"github.com/stardustdb/stardust/internal/db/salvage"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// Transaction 3, which is lost, has removed the attribute. So the removal of the node does not name it.
func TestARemovedNodeKeepsNoAttributeOfALostTransaction(t *testing.T) {
	directory := catalog.Node{Entity: 1, Name: "d"}
	made := append(catalog.AppendNodeChange(nil, new(catalog.Node), &directory), catalog.JSONFact(1, "label", []byte("1")))
	log := map[int64]*catalog.Transaction{2: {ID: 2, Facts: made}, 4: {ID: 4, Facts: catalog.NodeRemoval(&directory)}}
	plan, err := salvage.PlanOfLog(t.Context(), log, nil, false, func(digest.Digest) bool { return true })
	if err != nil {
		t.Fatal(err)
	}
	removal := plan.Transactions[1].Facts
	if !slices.ContainsFunc(removal, func(f catalog.Fact) bool { return f.Attribute == "label" && f.Value.Kind == catalog.Retracted }) {
		t.Errorf("the removal is %+v", removal)
	}
}

func TestTwoNodesWithOneNamePutAWholeLogInDoubt(t *testing.T) {
	for secondName, isInDoubt := range map[string]bool{"d": true, "e": false} {
		found := &salvage.Found{SalvagedRows: catalog.NewSalvagedRows(), LogWhole: true, LogEnd: true}
		for _, n := range []catalog.Node{{Entity: 1, Revision: 2, Name: "d"}, {Entity: 3, Revision: 4, Name: secondName}} {
			found.Log[n.Revision] = &catalog.Transaction{ID: n.Revision, Facts: catalog.AppendNodeChange(nil, new(catalog.Node), &n)}
			found.Nodes[n.Entity] = []catalog.Node{n}
		}
		_, err := salvage.NewPlan(t.Context(), found, nil)
		if err != nil || (found.Doubt != nil) != isInDoubt {
			t.Errorf("with a second node %s, the doubt is %v, and the error %v", secondName, found.Doubt, err)
		}
	}
}
