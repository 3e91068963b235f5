package realmnode

import (
	"fmt"
	"slices"
	"strings"

	"github.com/perdure/perdure/internal/findings"
	"github.com/perdure/perdure/realm/catalog"
)

// UnfinishedGrowth returns a problem if --core promises more core servers than the realm has, and this server is one of the missing.
// A tool that only starts servers, such as Kubernetes, leaves a realm like that: all servers are ready, and the new ones have no data.
//
// A list may also be outdated, because an operator has reduced the core servers. That is only possible if the realm has had as many
// as the list has. Such a list is not a problem, unless the realm is left with a single copy, and without a second site.
//
// All new servers return the same finding, so a status shows it once.
func (n *Node) UnfinishedGrowth(v *catalog.View) findings.Finding {
	mayBeOutdated := uint64(len(n.Listed)) <= v.CoreSeats
	singleCopy := len(v.Core) == 1 && len(v.Sites) == 0
	if !v.Founded || len(n.Listed) <= len(v.Core) || mayBeOutdated && !singleCopy {
		return findings.Finding{}
	}
	var listed, missing []string
	for _, c := range n.Listed {
		listed = append(listed, c.Name)
		if !slices.ContainsFunc(v.Core, func(have catalog.CoreServer) bool { return have.Name == c.Name }) {
			missing = append(missing, c.Name)
		}
	}
	if !slices.Contains(missing, n.Process.Name) {
		return findings.Finding{}
	}
	return findings.Finding{
		Kind: findings.NotCore, Problem: true,
		Text: fmt.Sprintf("--core lists %d core servers, but the realm has only %d, without %s; a new server gets no data by itself",
			len(listed), len(v.Core), strings.Join(missing, ", ")),
		Advice: fmt.Sprintf("to grow, give each cluster a service on each server with perdure realm edit, then run perdure cluster health --wait, "+
			"then perdure realm core %s; otherwise stop these servers, or restart them with a --core that does not list them", strings.Join(listed, ",")),
	}
}
