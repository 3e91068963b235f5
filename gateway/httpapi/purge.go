package httpapi

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"

	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/gateway/httpjson"
	"github.com/perdure/perdure/message"
)

type purgedMessages struct {
	Lineage  string `json:"lineage"`
	Messages uint64 `json:"messages"`
}

func purgeMessages(ctx context.Context, c *call) (purgedMessages, error) {
	purged, err := c.admin.PurgeMessages(ctx, c.name("store"), c.name("durable"), c.selection())
	return purgedMessages{httpjson.LineageText(purged.Lineage), purged.Messages}, err
}

func purgeStoreMessages(ctx context.Context, c *call) (purgedMessages, error) {
	purged, err := c.admin.PurgeStoreMessages(ctx, c.name("store"), c.selection())
	return purgedMessages{httpjson.LineageText(purged.Lineage), purged.Messages}, err
}

func (c *call) selection() admin.Selection {
	return admin.Selection{IDs: httpjson.Value[[]message.ID](c.Params, "ids"), Lineage: httpjson.Value[uint64](c.Params, "lineage"), DryRun: c.Flag("dry_run")}
}

var lineageKind = httpjson.Kind{Parse: parseLineage, Schema: httpjson.Schema{"type": "string", "pattern": "^[0-9a-fA-F]{16}$"}}

// parseLineage refuses 0, which package client would take for any lineage.
func parseLineage(raw json.RawMessage) (any, error) {
	s := httpjson.Literal(raw)
	lineage, err := strconv.ParseUint(s, 16, 64)
	if err != nil || lineage == 0 || len(s) != 16 {
		return nil, fmt.Errorf("%.40q is not a lineage; take it from the page that shows the messages", s)
	}
	return lineage, nil
}
