package httpapi

import (
	"context"

	"github.com/perdure/perdure/client"
)

type removal struct {
	Removed bool   `json:"removed"`
	Server  string `json:"server"`
}

func removeServer(ctx context.Context, c *call) (removal, error) {
	options := []client.EditOption{client.AsOwner(c.Text("owner"))}
	if c.Flag("ignore_lock") {
		options = append(options, client.IgnoreLock())
	}
	name := c.name("server")
	removed, err := c.admin.RemoveServer(ctx, name, options...)
	return removal{removed, name}, err
}
