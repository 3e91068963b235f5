package wire

// Present says which properties a message has. An empty text differs from none.
type Present uint16

// The properties, in the order of their encoding.
const (
	HasContentType Present = 1 << (15 - iota)
	HasContentEncoding
	HasHeaders
	HasDeliveryMode
	HasPriority
	HasCorrelationID
	HasReplyTo
	HasExpiration
	HasMessageID
	HasTimestamp
	HasType
	HasUserID
	HasAppID
	HasClusterID
)

// Properties are those of a message. A field counts only with its bit in Present.
type Properties struct {
	Present                      Present
	ContentType, ContentEncoding string
	Headers                      Table
	DeliveryMode, Priority       uint8
	CorrelationID, ReplyTo       string
	Expiration, MessageID        string
	Timestamp                    uint64 // seconds since 1970
	Type, UserID, AppID          string
	ClusterID                    string
}

// ParseProperties reads encoded properties into p.
func ParseProperties(encoded string, p *Properties) error {
	*p = Properties{}
	c := coder{in: encoded}
	if p.walk(&c); c.bad || c.in != "" || p.Present&(HasClusterID-1) != 0 {
		return Errorf(FrameError, "cannot decode the properties of a message: they do not fit their frame, or a table is malformed or too deep")
	}
	return nil
}

// Has reports whether the message has a property.
func (p *Properties) Has(bit Present) bool { return p.Present&bit != 0 }

// SetHeaders gives the message a table of headers.
func (p *Properties) SetHeaders(t Table) { p.Headers, p.Present = t, p.Present|HasHeaders }

// Encode returns the properties as a content header has them.
func (p *Properties) Encode() string {
	c := coder{writes: true, out: make([]byte, 0, 64+len(p.Headers))}
	p.walk(&c)
	return string(c.out)
}

func (p *Properties) walk(c *coder) {
	short := func(bit Present, v *string) {
		if p.Has(bit) {
			c.short(v)
		}
	}
	number(c, &p.Present, 2)
	short(HasContentType, &p.ContentType)
	short(HasContentEncoding, &p.ContentEncoding)
	if p.Has(HasHeaders) {
		c.table(&p.Headers)
	}
	if p.Has(HasDeliveryMode) {
		number(c, &p.DeliveryMode, 1)
	}
	if p.Has(HasPriority) {
		number(c, &p.Priority, 1)
	}
	short(HasCorrelationID, &p.CorrelationID)
	short(HasReplyTo, &p.ReplyTo)
	short(HasExpiration, &p.Expiration)
	short(HasMessageID, &p.MessageID)
	if p.Has(HasTimestamp) {
		number(c, &p.Timestamp, 8)
	}
	short(HasType, &p.Type)
	short(HasUserID, &p.UserID)
	short(HasAppID, &p.AppID)
	short(HasClusterID, &p.ClusterID)
}
