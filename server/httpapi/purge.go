package httpapi

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message"
)

func purgeMessages(ctx context.Context, c *call) (any, error) {
	purged, err := c.admin.PurgeMessages(ctx, c.name("store"), c.name("durable"), client.Selection{
		IDs: value[[]message.ID](c.params, "ids"), Lineage: value[uint64](c.params, "lineage"), DryRun: c.flag("dry_run"),
	})
	return object{"messages": purged.Messages, "lineage": lineageText(purged.Lineage)}, err
}

func lineageText(lineage uint64) string { return fmt.Sprintf("%016x", lineage) }

// parseLineage refuses 0, which package client would take for any lineage.
func parseLineage(raw json.RawMessage) (any, error) {
	s := literal(raw)
	lineage, err := strconv.ParseUint(s, 16, 64)
	if err != nil || lineage == 0 || len(s) != 16 {
		return nil, fmt.Errorf("%.40q is not a lineage; take it from the page that shows the messages", s)
	}
	return lineage, nil
}
