package durable

// The checkpoint at the end of a load has all sheets. Their pages would take nearly as much memory again as the calendars do,
// so a full server could not restore its own backup. Such a checkpoint only points to the words of packed sheets, and the log
// encodes one page at a time.
//
// Invariant: nobody changes a word after pack has written it. So the log gets the page as it was at the checkpoint.
//
// Example: 8 million delayed messages have 85 MiB of pages. Their checkpoint keeps 8 MiB in their place.

// lazyFrom is the number of changed pages from which a calendar does that. It encodes each lazy page twice, once for the hash.
const lazyFrom = 1024

// LazyValue is the content of a page that is not encoded yet. It is the same type as cluster.LazyValue.
type LazyValue = interface {
	Len() int
	Bytes() []byte
}

// Packer is a [Source] that is a [Calendar], or embeds one and saves its pages unchanged.
type Packer interface {
	Packed(page uint64) bool
	lazySheet(page uint64, size int) LazyValue
}

// Packed reports whether a page is a packed sheet.
func (c *Calendar) Packed(page uint64) bool {
	i, ok := c.sheets.find(page)
	return ok && c.sheets.list[i].notes == nil
}

// lazySheet returns the page of a packed sheet, which has so many bytes.
func (c *Calendar) lazySheet(page uint64, size int) LazyValue {
	i, _ := c.sheets.find(page)
	return &lazySheet{c.sheets.list[i].packed, size}
}

type lazySheet struct {
	packed packedNotes
	size   int
}

func (l *lazySheet) Len() int { return l.size }

func (l *lazySheet) Bytes() []byte {
	s := sheet{packed: l.packed}
	return s.appendTo(make([]byte, 0, l.size))
}
