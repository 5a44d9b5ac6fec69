package server

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"

	"github.com/stardustdb/stardust/internal/gateway/grant"
)

// accessHeader stands for a database, an account and its rights. Each answer has it, and a request that has it is served only
// for that value. All tabs of a browser share one login, and another database may be served at the same address. A page's
// requests would otherwise run as whoever has logged in last, on whatever is served now.
const accessHeader = "Stardust-Access"

var errOtherAccess = errors.New("the request was made for another database, another account, or other rights")

// refuseOtherAccess sets accessHeader. If the request has another value, it answers and returns true.
func (s *Site) refuseOtherAccess(w http.ResponseWriter, r *http.Request, g *grant.Grant) bool {
	id, former, err := s.databaseID()
	if err != nil { // the request fails with the cause
		return false
	}
	accessTo := func(database string) string {
		sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %q %q %t", database, g.Name, g.Account, g.Path(""), g.Write && !s.options.ReadOnly))
		return hex.EncodeToString(sum[:12]) // an account is not told its root
	}
	access, expected := accessTo(id), r.Header.Get(accessHeader)
	if expected != "" && expected != access && expected == accessTo(former) { // the database was empty when the client began
		access = expected
	}
	w.Header().Set(accessHeader, access)
	if expected == "" || expected == access {
		return false
	}
	s.refuseLogin(w, r, errOtherAccess)
	return true
}
