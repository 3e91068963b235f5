package topcmd

import (
	"cmp"
	"strings"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

// row is a store or a durable.
type row struct {
	name  string
	flow  *client.Flow
	store *client.StoreStats // nil for a durable
	keyed bool               // a last-value or map durable: it has values, and no backlog
}

// column is a column by which the rows can be sorted.
type column struct {
	cli.Column
	name   string // for --sort
	rate   bool   // its value needs Flow.Rates
	stores bool   // only stores have it
	value  func(row) float64
	text   func(float64) string
}

func number(title string, spare int) cli.Column {
	return cli.Column{Title: title, Right: true, Spare: spare}
}

func countText(n float64) string { return cli.Grouped(uint64(n)) }

func bytesText(n float64) string { return cli.BytesText(uint64(n)) }

func ageText(n float64) string {
	switch age := time.Duration(n); {
	case age <= 0:
		return "-"
	case age < time.Second:
		return "<1s"
	default:
		return cli.BriefTime(age)
	}
}

// columns are in the order in which the command shows them. The first one has the names.
var columns = []column{
	{Column: cli.Column{Title: "store / durable", Elastic: true}, name: "name"},
	{number("pub/s", 3), "published", true, true, func(r row) float64 { return r.flow.Rates.Published }, cli.RateText},
	{number("bytes/s", 9), "bytes", true, true, func(r row) float64 { return r.flow.Rates.PublishedBytes }, bytesText},
	{number("deliv/s", 1), "delivered", true, false, func(r row) float64 { return r.flow.Rates.Delivered }, cli.RateText},
	{number("ack/s", 7), "acknowledged", true, false, func(r row) float64 { return r.flow.Rates.Acknowledged }, cli.RateText},
	{number("redel/s", 10), "redelivered", true, false, func(r row) float64 { return r.flow.Rates.Redelivered }, cli.RateText},
	{number("pending", 0), "pending", false, false, func(r row) float64 { return float64(r.flow.Pending) }, countText},
	{number("delayed", 5), "delayed", false, false, func(r row) float64 { return float64(r.flow.Delayed) }, countText},
	{number("unacked", 4), "unacked", false, false, func(r row) float64 { return float64(r.flow.Unacked) }, countText},
	{number("oldest", 2), "oldest", false, false, func(r row) float64 { return float64(r.flow.OldestDueAge) }, ageText},
	{number("subs", 8), "subscribers", false, false, func(r row) float64 { return float64(r.flow.Subscribers) }, countText},
	{number("stored", 6), "stored", false, true, func(r row) float64 { return float64(r.store.Messages) }, countText},
	{number("size", 11), "size", false, true, func(r row) float64 { return float64(r.store.Bytes) }, bytesText},
}

func columnNames() []string {
	names := make([]string, len(columns))
	for i, c := range columns {
		names[i] = c.name
	}
	return names
}

// has reports whether a row has a value in the column.
func (c *column) has(r row) bool {
	if r.keyed && c.name == "pending" {
		return false
	}
	return c.value != nil && r.flow != nil && (!c.stores || r.store != nil) && (!c.rate || r.flow.Rates != nil)
}

// cell returns the text of a row. A row without a flow is one that no leader has reported.
func (c *column) cell(r row) string {
	switch {
	case c.has(r):
		return c.text(c.value(r))
	case r.flow == nil && (!c.stores || r.store != nil):
		return "?"
	}
	return "-"
}

// compare puts the row with the larger value first, or with reverse the other one. Rows without a
// value come last. Among equals, the larger backlog comes first.
func (c *column) compare(a, b row, reverse bool) int {
	sign := 1
	if reverse {
		sign = -1
	}
	if c.value == nil {
		return sign * strings.Compare(a.name, b.name)
	}
	order := 0
	switch {
	case c.has(a) && c.has(b):
		order = sign * cmp.Compare(c.value(b), c.value(a))
	case c.has(a):
		order = -1
	case c.has(b):
		order = 1
	}
	if order == 0 && a.flow != nil && b.flow != nil {
		order = cmp.Compare(b.flow.Pending, a.flow.Pending)
	}
	return cmp.Or(order, strings.Compare(a.name, b.name))
}
