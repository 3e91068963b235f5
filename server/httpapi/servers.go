package httpapi

import (
	"context"

	"github.com/perdure/perdure/client"
)

func removeServer(ctx context.Context, c *call) (any, error) {
	options := []client.EditOption{client.AsOwner(c.Text("owner"))}
	if c.Flag("ignore_lock") {
		options = append(options, client.IgnoreLock())
	}
	name := c.name("server")
	removed, err := c.admin.RemoveServer(ctx, name, options...)
	return object{"server": name, "removed": removed}, err
}
