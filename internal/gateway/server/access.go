package server

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"

	"github.com/stardustdb/stardust/internal/gateway/grant"
)

// accessHeader stands for an account and its rights. Each answer has it, and a request that has it is served only for
// that value. All tabs of a browser share one login, so a page's requests would otherwise run as whoever has logged in last,
// and its paths would begin at that account's root.
const accessHeader = "Stardust-Access"

var errOtherAccess = errors.New("the request was made for another account, or for other rights")

// refuseOtherAccess sets accessHeader. If the request has another value, it answers and returns true.
func (s *Site) refuseOtherAccess(w http.ResponseWriter, r *http.Request, g *grant.Grant) bool {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %q %t", g.Name, g.Account, g.Path(""), g.Write)) // an account is not told its root
	access := hex.EncodeToString(sum[:12])
	w.Header().Set(accessHeader, access)
	if expected := r.Header.Get(accessHeader); expected == "" || expected == access {
		return false
	}
	s.refuseLogin(w, r, errOtherAccess)
	return true
}
