package httpapi

import (
	"context"
	"strings"
	"time"

	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/gateway/httpjson"
)

type eventList struct {
	Events      []admin.RealmEvent    `json:"events"`
	Next        string                `json:"next"`
	Unreachable []admin.ServerProblem `json:"unreachable"`
}

func listEvents(ctx context.Context, c *call) (*eventList, error) {
	page, err := c.admin.Events(ctx, admin.EventsRequest{
		Cursor: c.Text("after"), Since: httpjson.Value[time.Time](c.Params, "since"), Limit: c.Limit(), Severity: c.Text("severity"),
		Kinds: strings.FieldsFunc(c.Text("kinds"), func(r rune) bool { return r == ',' || r == ' ' }), Server: c.Text("server"), Cluster: c.Text("cluster"),
	})
	if err != nil {
		return nil, err
	}
	return &eventList{httpjson.ListOf(page.Events), page.Cursor, httpjson.ListOf(page.Unreachable)}, nil
}

func getLogLevels(ctx context.Context, c *call) (*admin.LogLevels, error) {
	return c.admin.LogLevels(ctx, c.Text("server"))
}

func setLogLevels(ctx context.Context, c *call) (*admin.LogLevels, error) {
	if c.Flag("reset") == (c.Text("levels") != "") {
		return nil, httpjson.Invalid("give either levels, such as raft=debug, or reset")
	}
	levels, err := c.admin.SetLogLevels(ctx, admin.LogLevelsChange{
		Server: c.Text("server"), Levels: c.Text("levels"), For: httpjson.Value[time.Duration](c.Params, "for"), Reset: c.Flag("reset"),
	})
	if err != nil {
		return nil, httpjson.Doubtful(err)
	}
	return levels, nil
}
