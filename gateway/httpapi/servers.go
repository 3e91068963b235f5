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
	name := c.name("server")
	removed, err := c.admin.RemoveServer(ctx, name, c.editOptions()...)
	return removal{removed, name}, err
}

// editOptions returns what the parameters say about the edit lock.
func (c *call) editOptions() []client.EditOption {
	options := []client.EditOption{client.AsOwner(c.Text("owner"))}
	if c.Flag("ignore_lock") {
		options = append(options, client.IgnoreLock())
	}
	return options
}
