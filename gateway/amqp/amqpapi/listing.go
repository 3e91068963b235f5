package amqpapi

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/perdure/perdure/gateway/httpjson"
	"github.com/perdure/perdure/internal/usertext"
)

// listing is the answer with a list. It builds each row only when it writes it, so a long list takes little memory.
type listing struct {
	page object // nil for a plain list
	rows int
	row  func(int) object
}

// list answers with the items that the query selects. If the path has a name of the kind single, it answers with the first item alone.
func list[T any](c *call, single string, all []T, row func(T) object) (any, error) {
	total := len(all)
	found, err := named(c, all, func(item T) string {
		name, _ := row(item).at("name").(string)
		return name
	})
	if err != nil {
		return nil, err
	}
	return arrange(c, single, found, total, row)
}

// named returns the items that the parameter name selects. It changes all.
func named[T any](c *call, all []T, name func(T) string) ([]T, error) {
	if c.query.name == nil {
		return all, nil
	}
	all = slices.DeleteFunc(all, func(item T) bool { return c.ctx.Err() != nil || !c.query.name.Matches(name(item)) })
	return all, c.ctx.Err()
}

// arrange is the second half of list. total counts the items before named.
func arrange[T any](c *call, single string, items []T, total int, row func(T) object) (any, error) {
	if c.has(single) {
		if len(items) == 0 {
			return nil, errNotFound
		}
		return row(items[0]), nil
	}
	q := &c.query
	if q.sort != "" {
		sortBy(items, func(item T) any { return row(item).at(q.sort) })
	}
	if q.reversed {
		slices.Reverse(items)
	}
	var page object
	if q.page > 0 {
		found := len(items)
		pages := (found + q.pageSize - 1) / q.pageSize
		if q.page > max(pages, 1) {
			return nil, invalidf("page_out_of_range")
		}
		items = items[(q.page-1)*q.pageSize : min(q.page*q.pageSize, found)]
		page = object{
			{"total_count", total}, {"filtered_count", found}, {"item_count", len(items)}, {"page", q.page}, {"page_size", q.pageSize}, {"page_count", pages},
		}
	}
	return listing{page, len(items), func(i int) object { return row(items[i]) }}, nil
}

// sortBy orders items by a number, a text or a flag. Equal ones keep their order.
func sortBy[T any](items []T, value func(T) any) {
	type keyed struct {
		item   T
		number float64
		text   string
	}
	all := make([]keyed, len(items))
	for i, item := range items {
		all[i].item = item
		switch v := value(item).(type) {
		case string:
			all[i].text = v
		case bool:
			all[i].text = strconv.FormatBool(v)
		default:
			all[i].number, _ = strconv.ParseFloat(string(appendJSON(nil, v)), 64) // all else counts as 0
		}
	}
	slices.SortStableFunc(all, func(a, b keyed) int { return cmp.Or(cmp.Compare(a.number, b.number), cmp.Compare(a.text, b.text)) })
	for i := range all {
		items[i] = all[i].item
	}
}

func (c *call) writeListing(l listing) {
	text, end := []byte("["), "]"
	if l.page != nil {
		text = appendJSON(nil, l.page)
		text, end = append(text[:len(text)-1], `,"items":[`...), "]}"
	}
	for i := range l.rows {
		if i > 0 {
			text = append(text, ',')
		}
		text = appendJSON(text, l.row(i).only(c.query.columns))
		if len(text) >= chunkBytes {
			if c.writePart(text) != nil {
				return
			}
			text = text[:0]
		}
	}
	_ = c.writePart(append(text, end...)) // the caller may have disconnected
}

// writePart sends a part of an answer with the status 200. The part ends between two values.
func (c *call) writePart(text []byte) error {
	c.w.Header().Set("Content-Type", "application/json")
	text = usertext.Harmless(text) // curl prints it to a terminal
	c.held.Count(c.bytes + 2*int64(cap(text)))
	return httpjson.Send(c.w, text)
}

func listNothing(c *call) (any, error) { return list(c, "", []object{}, asIs) }

func asIs(o object) object { return o }
