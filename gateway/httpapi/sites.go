package httpapi

import (
	"context"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
)

func listSites(ctx context.Context, c *call) (*client.Sites, error) { return c.admin.Sites(ctx) }

func switchSite(ctx context.Context, c *call) (*admin.SiteSwitch, error) {
	return c.admin.SwitchSite(ctx, c.name("site"), c.Text("cluster"), c.editOptions()...)
}

// promoteSite only shows its plan unless the request has the name of the realm.
func promoteSite(ctx context.Context, c *call) (*admin.Promotion, error) {
	if realm := c.Text("yes_lose_data"); realm != "" {
		return c.admin.PromoteCluster(ctx, c.name("site"), c.Text("cluster"), realm, c.Flag("release"))
	}
	return c.admin.PlanClusterPromotion(ctx, c.name("site"), c.Text("cluster"))
}

func releaseSite(ctx context.Context, c *call) (*admin.SiteRelease, error) {
	return c.admin.ReleaseSite(ctx, c.name("site"), c.Text("cluster"))
}
