package wire

// MaxShort is the length of the longest short string, such as a name or a routing key.
const MaxShort = 255

// coder walks over the fields of a method or of properties. It reads them from in, or appends them to out.
// So one description serves both directions.
type coder struct {
	writes bool
	out    []byte
	in     string
	bad    bool // in was too short, or had a malformed table
}

func (c *coder) take(n uint64) string {
	if n > uint64(len(c.in)) {
		c.bad, c.in = true, ""
		return ""
	}
	part := c.in[:n]
	c.in = c.in[n:]
	return part
}

func unsigned(s string) (n uint64) {
	for i := range len(s) {
		n = n<<8 | uint64(s[i])
	}
	return n
}

func appendUnsigned(dst []byte, n uint64, size int) []byte {
	for size--; size >= 0; size-- {
		dst = append(dst, byte(n>>(8*size)))
	}
	return dst
}

// number walks over an integer of size bytes.
func number[T ~uint8 | ~uint16 | ~uint32 | ~uint64](c *coder, v *T, size int) {
	if c.writes {
		c.out = appendUnsigned(c.out, uint64(*v), size)
	} else {
		*v = T(unsigned(c.take(uint64(size))))
	}
}

// text walks over a string whose length takes size bytes.
func (c *coder) text(v *string, size int) {
	if c.writes {
		c.out = append(appendUnsigned(c.out, uint64(len(*v)), size), *v...)
	} else {
		*v = c.take(unsigned(c.take(uint64(size))))
	}
}

// short walks over short strings. It cuts a longer one when it writes, so that the frame stays well-formed.
func (c *coder) short(list ...*string) {
	for _, v := range list {
		if c.writes && len(*v) > MaxShort {
			v = new((*v)[:MaxShort])
		}
		c.text(v, 1)
	}
}

func (c *coder) table(t *Table) {
	if c.text((*string)(t), 4); !c.writes && !t.Valid() {
		c.bad, *t = true, ""
	}
}

func (c *coder) bits(list ...*bool) {
	var octet uint8
	for i, v := range list {
		if *v {
			octet |= 1 << i
		}
	}
	if number(c, &octet, 1); !c.writes {
		for i, v := range list {
			*v = octet&(1<<i) != 0
		}
	}
}

// ticket walks over the reserved number with which many methods begin.
func (c *coder) ticket() { number(c, new(uint16), 2) }
