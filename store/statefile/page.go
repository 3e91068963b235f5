package statefile

import (
	"cmp"
	"fmt"
)

// Page is a page of a store or a durable that its other records do not describe. Package store
// knows the content, and [Page.Content] that of a few. Pages ascend: those of stores come before those of durables, then by
// owner, kind and number.
type Page struct {
	Durable bool   // it belongs to a durable; else to a store
	Owner   uint32 // position of the durable or store
	Kind    byte
	Number  uint64
	Value   []byte
}

// Section implements [Record].
func (*Page) Section() Section { return SectionPages }

func (p *Page) appendTo(dst []byte) []byte {
	dst = putInts(dst, flags(p.Durable), uint64(p.Owner), uint64(p.Kind), p.Number, uint64(len(p.Value)))
	return append(dst, p.Value...)
}

func (p *Page) parse(c *cursor) {
	*p = Page{Durable: c.int(1) == 1, Owner: c.uint32(), Kind: byte(c.int(255)), Number: c.uint64()}
	p.Value = c.bytes(c.uint64())
}

// compare orders pages.
func (p *Page) compare(o *Page) int {
	if p.Durable != o.Durable {
		if o.Durable {
			return -1
		}
		return 1
	}
	return cmp.Or(cmp.Compare(p.Owner, o.Owner), cmp.Compare(p.Kind, o.Kind), cmp.Compare(p.Number, o.Number))
}

// addPage checks the place of a page.
func (t *Tally) addPage(p *Page) error {
	owners := len(t.summary.Stores)
	if p.Durable {
		owners = t.total
	}
	if int64(p.Owner) >= int64(owners) || t.page != nil && t.page.compare(p) >= 0 {
		return fmt.Errorf("page %d of kind %d of number %d, there are %d, is out of order or has no owner", p.Number, p.Kind, p.Owner, owners)
	}
	t.page = &Page{Durable: p.Durable, Owner: p.Owner, Kind: p.Kind, Number: p.Number}
	return nil
}
