package sites

import (
	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/realm/catalog"
)

// The search in server/internal/sitemodel asks here what the commands accept. These functions ask no server, and change nothing.

// Testimony is what a server tells a promoter.
type Testimony = testimony

// Verdict is a promotion that the command accepts.
type Verdict struct {
	Report *perdurepb.PromoteSiteResponse
	Pages  map[string][]byte // of the realm group that the promotion of a whole site begins
}

// WeighPromotion decides as PromoteSite does in its first step. v is the view of the server that is asked. own and others
// are the answers from the two sites, by server.
func WeighPromotion(v *catalog.View, m *perdurepb.PromoteSiteRequest, own, others map[string]Testimony) (Verdict, error) {
	site := v.SiteNamed(m.GetSite())
	p, err := newPlan(site, own)
	if err != nil {
		return Verdict{}, err
	}
	if p.others = others; m.GetCluster() == "" {
		_, err = p.preview(v, site, m)
	} else {
		err = p.previewParts(v, m)
	}
	return Verdict{p.report, p.pages}, err
}

// WeighRelease returns the clusters that ReleaseSite releases.
func WeighRelease(v *catalog.View, m *perdurepb.ReleaseSiteRequest) ([]*catalog.ClusterView, error) {
	return releasable(v, m)
}
