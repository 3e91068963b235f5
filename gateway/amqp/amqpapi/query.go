package amqpapi

import (
	"cmp"
	"math"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/perdure/perdure/internal/amqp/pattern"
)

// query has the parameters of a request. As in RabbitMQ, unknown ones have no effect.
type query struct {
	page, pageSize int              // page is 0 for a plain list
	name           *pattern.Pattern // or nil
	sort           string
	columns        []string

	reversed, noStats, samples, ifEmpty, ifUnused bool
}

func (c *call) readQuery() error {
	given, err := url.ParseQuery(c.r.URL.RawQuery)
	if err != nil { // it may have lost an if-empty
		return invalidf("the query is malformed: %v", err)
	}
	flag := func(name string) bool {
		on, bad := strconv.ParseBool(cmp.Or(given.Get(name), "false"))
		if bad != nil {
			err = invalidf("the parameter %s must be true or false", name)
		}
		return on
	}
	number := func(name string, most int) int {
		n, bad := strconv.Atoi(given.Get(name))
		if given.Get(name) != "" && (bad != nil || n < 1 || n > most) {
			err = invalidf("the parameter %s must be a number from 1 to %d", name, most)
		}
		return n
	}
	c.query = query{
		page: number("page", math.MaxInt32), pageSize: cmp.Or(number("page_size", maxPageSize), 100),
		sort: given.Get("sort"), reversed: flag("sort_reverse"), noStats: flag("disable_stats"), samples: given.Has("lengths_age"),
		ifEmpty: flag("if-empty"), ifUnused: flag("if-unused"),
	}
	if columns := given.Get("columns"); columns != "" {
		c.query.columns = strings.SplitN(columns, ",", maxColumns+1)
	}
	if len(c.query.columns) > maxColumns {
		return invalidf("the parameter columns may have %d names; leave it out to get all", maxColumns)
	}
	text := given.Get("name")
	if !flag("use_regex") {
		text = regexp.QuoteMeta(text)
	}
	if err != nil || text == "" {
		return err
	}
	return c.readPattern(text)
}

func (c *call) readPattern(text string) error {
	if len(text) > maxPattern {
		return invalidf("the parameter name may have %d characters", maxPattern)
	}
	const characterBytes = 4 << 10 // a class such as \pL has hundreds of ranges
	if err := c.hold(len(text) * characterBytes); err != nil {
		return err
	}
	p, err := pattern.CompileAnyCase(text)
	if err == nil && p.Size > maxPattern+len(text) {
		err = pattern.ErrLarge
	}
	if err != nil {
		return invalidf("the parameter name: %v; use the syntax of RE2", err)
	}
	c.query.name = &p
	return nil
}

// needsRates reports whether the answer has a rate, or is sorted by one.
func (q *query) needsRates() bool {
	isRate := func(path string) bool {
		return strings.Contains(path, "_details") || strings.HasPrefix(path, "message_stats")
	}
	return !q.noStats && (len(q.columns) == 0 || isRate(q.sort) || slices.ContainsFunc(q.columns, isRate))
}

// shows reports whether the answer has a member, or a part of it.
func (q *query) shows(name string) bool {
	return len(q.columns) == 0 || slices.ContainsFunc(q.columns, func(path string) bool { return path == name || strings.HasPrefix(path, name+".") })
}
