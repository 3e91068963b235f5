package httpapi

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/httpjson"
)

type linkList struct {
	Links []client.LinkStatus `json:"links"`
	Total int                 `json:"total"`
}

var linkOrders = orders[client.LinkStatus]{
	"name": func(a, b client.LinkStatus) int {
		return cmp.Or(cmp.Compare(a.Link, b.Link), cmp.Compare(a.From, b.From), cmp.Compare(a.To, b.To))
	},
	"backlog": by(func(l client.LinkStatus) uint64 { return l.Backlog }),
	"oldest":  by(func(l client.LinkStatus) time.Duration { return l.OldestAge }),
}

func listLinks(ctx context.Context, c *call) (*linkList, error) {
	order, err := linkOrders.chosen(c.Params)
	if err != nil {
		return nil, err
	}
	pairs, err := c.admin.Links(ctx)
	if err != nil {
		return nil, err
	}
	found := c.finder()
	pairs = slices.DeleteFunc(pairs, func(l client.LinkStatus) bool { return !found(l.Link, l.From, l.To, l.State) })
	slices.SortFunc(pairs, order)
	return &linkList{pageOf(c, pairs), len(pairs)}, nil
}

type linkChange struct {
	Warnings []string `json:"warnings"`
}

func pauseLink(ctx context.Context, c *call) (*linkChange, error) {
	warnings, err := c.admin.PauseLink(ctx, c.name("link"))
	return &linkChange{httpjson.ListOf(warnings)}, err
}

func resumeLink(ctx context.Context, c *call) (*linkChange, error) {
	warnings, err := c.admin.ResumeLink(ctx, c.name("link"))
	return &linkChange{httpjson.ListOf(warnings)}, err
}
