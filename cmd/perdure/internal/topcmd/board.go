package topcmd

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/internal/usertext"
)

const (
	// newLeaderFor is how long the board says that a leader has changed.
	newLeaderFor = time.Minute
	// mostClusters is the number of clusters on a screen. More would leave no room for the stores.
	mostClusters = 5
)

// board is what the command knows and shows. It implements [cli.View].
type board struct {
	by      int // index of the column to sort by
	reverse bool
	folded  bool // the durables are hidden

	fresh    cli.Freshness
	clusters []cluster
}

// cluster is a cluster in the last answer.
type cluster struct {
	client.ClusterStats // as a leader has reported it last

	lost    time.Time // since when no leader answers; zero if one does
	changed time.Time // when the leader changed
	before  string    // the leader until then
}

// Take implements [cli.View].
func (b *board) Take(stats *client.Stats, err error, now time.Time) error {
	b.fresh.Take(err, now)
	if err != nil {
		return lasting(err)
	}
	earlier := map[string]cluster{}
	for _, c := range b.clusters {
		earlier[c.Name] = c
	}
	b.clusters = nil
	for _, reported := range stats.Clusters {
		c := earlier[reported.Name]
		switch {
		case reported.Leader == "":
			c.Name = reported.Name
			if c.lost.IsZero() {
				c.lost = now
			}
		case c.Leader != "" && c.Leader != reported.Leader:
			c = cluster{ClusterStats: reported, changed: now, before: c.Leader}
		default:
			c.ClusterStats, c.lost = reported, time.Time{}
		}
		b.clusters = append(b.clusters, c)
	}
	return nil
}

// Press implements [cli.View].
func (b *board) Press(key string) {
	switch key {
	case "right", ">", "s":
		b.by = (b.by + 1) % len(columns)
	case "left", "<":
		b.by = (b.by + len(columns) - 1) % len(columns)
	case "r":
		b.reverse = !b.reverse
	case "d":
		b.folded = !b.folded
	}
}

// Page implements [cli.View].
func (b *board) Page(width int, now time.Time) cli.Page {
	g := cli.Page{Head: b.summary(width, mostClusters, now), Keys: "left, right sort  r reverse  d durables"}
	if lines := b.storeLines(width, now); len(lines) > 0 {
		g.Head, g.Titles, g.Body = append(g.Head, ""), lines[0], lines[1:]
	}
	return g
}

// text returns the board for printing. Width 0 means that a program may read it.
func (b *board) text(width int, now time.Time, further bool) string {
	lines := b.summary(width, len(b.clusters), now)
	if further {
		lines = slices.Insert(lines, 0, "")
	}
	if stores := b.storeLines(width, now); len(stores) > 0 {
		lines = append(append(lines, ""), stores...)
	}
	return strings.Join(lines, "\n") + "\n"
}

// summary returns the time, the warnings, and the clusters. Those without a leader come first.
func (b *board) summary(width, most int, now time.Time) []string {
	order := "sorted by " + columns[b.by].name
	if b.reverse {
		order += ", reversed"
	}
	lines := []string{cli.Cut(fmt.Sprintf("%s  every %v, %s", now.Format(time.TimeOnly), b.fresh.Every, order), width)}
	if warning := b.fresh.Warning(now); warning != "" {
		wrapped := cli.Wrap(warning, width)
		return append(lines, wrapped[:min(len(wrapped), 4)]...)
	}
	if len(b.clusters) == 0 {
		return append(lines, "no clusters yet: perdure realm apply FILE")
	}
	list := slices.Clone(b.clusters)
	slices.SortStableFunc(list, func(x, y cluster) int { return cmp.Compare(y.urgency(now), x.urgency(now)) })
	t := cli.Table{Columns: []cli.Column{
		{Title: "cluster", Elastic: true}, {Title: "leader", Elastic: true}, {Title: "term", Right: true, Spare: 1}, {Title: "lag in entries", Elastic: true},
	}}
	var notes []string
	for _, c := range list[:min(len(list), most)] {
		if c.lost.IsZero() {
			t.Rows = append(t.Rows, []string{c.Name, c.Leader, usertext.Term(c.Term), c.lag(width)})
		} else {
			t.Rows = append(t.Rows, []string{c.Name, "NONE", "?", "?"})
		}
		if note := c.note(now); note != "" {
			notes = append(notes, cli.Wrap(usertext.Shown("cluster "+cli.ShortName(c.Name, width)+" "+note), width)...)
		}
	}
	table, _ := t.Lines(width)
	lines = append(append(lines, ""), table...)
	if rest := list[len(t.Rows):]; len(rest) > 0 {
		text := "and " + cli.CountOf(len(rest), "more cluster")
		if led := slices.IndexFunc(rest, func(c cluster) bool { return c.lost.IsZero() }); led != 0 {
			text += ", some without a leader"
		}
		lines = append(lines, cli.Cut(text, width))
	}
	return append(lines, notes...)
}

// urgency is higher for clusters that an operator should see first.
func (c *cluster) urgency(now time.Time) int {
	switch {
	case !c.lost.IsZero():
		return 2
	case c.note(now) != "":
		return 1
	}
	return 0
}

// note says what is unusual about the cluster, or is empty.
func (c *cluster) note(now time.Time) string {
	if !c.lost.IsZero() {
		text := "has no leader that answers, for " + cli.BriefTime(now.Sub(c.lost))
		if c.Leader != "" {
			text += "; last: " + c.Leader
		}
		return text
	}
	var notes []string
	if c.Suspended {
		notes = append(notes, "is suspended")
	}
	if c.before != "" && now.Sub(c.changed) < newLeaderFor {
		notes = append(notes, fmt.Sprintf("has had a new leader since %s, after %s", c.changed.Format(time.TimeOnly), c.before))
	}
	return strings.Join(notes, ", and ")
}

// lag returns how far the services on other servers are behind. A narrow terminal gets only the
// one that lacks most.
func (c *cluster) lag(width int) string {
	others := slices.DeleteFunc(slices.Clone(c.Services), func(s client.ServiceLag) bool { return s.Server == c.Leader })
	slices.SortStableFunc(others, func(x, y client.ServiceLag) int { return cmp.Compare(y.Entries, x.Entries) })
	var list []string
	for _, s := range others {
		if s.Entries > 0 {
			list = append(list, fmt.Sprintf("%s (%s) on %s", cli.Grouped(s.Entries), cli.BytesText(s.Bytes), s.Server))
		}
	}
	all := strings.Join(list, ", ")
	switch {
	case len(list) == 0:
		return "0"
	case width > 0 && cli.TextWidth(all) > width/2:
		return cli.Grouped(others[0].Entries) + " on " + others[0].Server
	}
	return all
}

// storeRow is a store with its durables, in the order of the board.
type storeRow struct {
	row
	cluster  string
	durables []row
	kinds    map[string]string // of the durables, by name
}

// rows returns the stores of all clusters. They have no flows unless a leader has just reported them.
func (b *board) rows(now time.Time) []storeRow {
	compare := func(x, y row) int { return columns[b.by].compare(x, y, b.reverse) }
	current := b.fresh.Warning(now) == ""
	var list []storeRow
	for _, c := range b.clusters {
		known := func(f *client.Flow) *client.Flow {
			if !current || !c.lost.IsZero() {
				return nil
			}
			return f
		}
		stores := outerStores(c.Stores)
		for i := range stores {
			s := &stores[i]
			r := storeRow{row: row{name: s.Name, flow: known(&s.Flow), store: s}, cluster: c.Name, kinds: map[string]string{}}
			for j := range s.Durables {
				d := &s.Durables[j]
				r.durables, r.kinds[d.Name] = append(r.durables, row{name: d.Name, flow: known(&d.Flow), keyed: d.Type == "last-value" || d.Type == "map"}), d.Type
			}
			slices.SortFunc(r.durables, compare)
			list = append(list, r)
		}
	}
	slices.SortFunc(list, func(x, y storeRow) int { return compare(x.row, y.row) })
	return list
}

// storeLines returns the table of stores and durables. On a terminal the durables are indented
// below their store. For programs, each line has both names.
func (b *board) storeLines(width int, now time.Time) []string {
	var t cli.Table
	for i, c := range columns {
		if i == b.by && width > 0 {
			c.Title, c.Spare = "*"+c.Title, 0
		}
		t.Columns = append(t.Columns, c.Column)
	}
	t.Columns = append(t.Columns, cli.Column{Title: "type", Spare: 12}, cli.Column{Title: "cluster", Elastic: true, Spare: 13})
	if width == 0 {
		t.Columns = slices.Replace(t.Columns, 0, 1, cli.Column{Title: "store"}, cli.Column{Title: "durable"})
	}
	add := func(s *storeRow, r row, kind string) {
		cells := []string{s.name}
		switch {
		case width == 0 && r.store != nil:
			cells = append(cells, "-")
		case width == 0:
			cells = append(cells, r.name)
		case r.store == nil:
			name, plainKind := cli.PlainDurable(s.name, r.name)
			cells[0], kind = "  "+name, cmp.Or(plainKind, kind)
		}
		for _, c := range columns[1:] {
			cells = append(cells, c.cell(r))
		}
		t.Rows = append(t.Rows, append(cells, kind, s.cluster))
	}
	for _, s := range b.rows(now) {
		add(&s, s.row, "store")
		if b.folded {
			continue
		}
		for _, d := range s.durables {
			add(&s, d, s.kinds[d.name])
		}
		if listed := uint64(len(s.durables)); width > 0 && s.store.DurableCount > listed {
			t.Rows = append(t.Rows, []string{"  (" + cli.Grouped(s.store.DurableCount-listed) + " more)"})
		}
	}
	if len(t.Rows) == 0 {
		return nil
	}
	lines, _ := t.Lines(width)
	return lines
}

// sorted returns the clusters of the last answer, with stores and durables in the order of the board.
func (b *board) sorted() []client.ClusterStats {
	by := &columns[b.by]
	list := []client.ClusterStats{}
	for _, c := range b.clusters {
		if !c.lost.IsZero() {
			list = append(list, client.ClusterStats{Name: c.Name, Services: []client.ServiceLag{}, Stores: []client.StoreStats{}})
			continue
		}
		// The next question reads the answer, so the copies are sorted.
		c.Stores = slices.Clone(c.Stores)
		slices.SortFunc(c.Stores, func(x, y client.StoreStats) int {
			return by.compare(row{name: x.Name, flow: &x.Flow, store: &x}, row{name: y.Name, flow: &y.Flow, store: &y}, b.reverse)
		})
		for i := range c.Stores {
			s := &c.Stores[i]
			s.Durables = slices.Clone(s.Durables)
			slices.SortFunc(s.Durables, func(x, y client.DurableStats) int {
				return by.compare(row{name: x.Name, flow: &x.Flow}, row{name: y.Name, flow: &y.Flow}, b.reverse)
			})
		}
		list = append(list, c.ClusterStats)
	}
	return list
}
