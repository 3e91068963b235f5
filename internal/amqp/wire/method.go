package wire

// Method is any method with its arguments. Each method uses only some of the fields; see walk.
type Method struct {
	ID ID

	Exchange    string // in a binding, the source
	Destination string // of a binding between exchanges
	Queue       string
	Key         string // the routing key
	Type        string // of an exchange
	Consumer    string // its tag
	Args        Table  // also the properties of a client or a server
	Tag         uint64 // of a delivery, or of a publish that is confirmed

	Messages, Consumers uint32
	PrefetchSize        uint32
	Prefetch            uint16

	Passive, Durable, Exclusive, AutoDelete, Internal, NoWait, IfUnused, IfEmpty bool
	NoLocal, NoAck, Mandatory, Immediate, Redelivered, Multiple, Requeue         bool
	Global, Active                                                               bool

	Code  Code
	Cause ID
	Text  string // a reply text, a reason, or the name of a virtual host

	Mechanism  string // the server lists several
	Secret     string // the response of a login, or a new token
	Locale     string
	ChannelMax uint16
	Heartbeat  uint16 // in seconds
	FrameMax   uint32
}

// ParseMethod reads the payload of a frame into m.
func ParseMethod(payload string, m *Method) error {
	*m = Method{}
	c := coder{in: payload}
	known := m.walk(&c)
	switch {
	case !known && !c.bad:
		return &Error{Code: CommandInvalid, Text: "unknown " + m.ID.String(), Cause: m.ID}
	case c.bad || c.in != "":
		text := "cannot decode " + m.ID.String() + ": its fields do not fit its frame, or a table is malformed or too deep"
		return &Error{Code: FrameError, Text: text, Cause: m.ID}
	}
	return nil
}

// walk reports whether the method is known.
func (m *Method) walk(c *coder) bool {
	number(c, &m.ID, 4)
	if m.walkDelivery(c) || m.walkTopology(c) || m.walkConnection(c) {
		return true
	}
	_, known := methodNames[m.ID] // it has no arguments
	return known
}

func (m *Method) walkDelivery(c *coder) bool {
	switch m.ID {
	case BasicPublish:
		c.ticket()
		c.short(&m.Exchange, &m.Key)
		c.bits(&m.Mandatory, &m.Immediate)
	case BasicDeliver:
		c.short(&m.Consumer)
		number(c, &m.Tag, 8)
		c.bits(&m.Redelivered)
		c.short(&m.Exchange, &m.Key)
	case BasicAck:
		number(c, &m.Tag, 8)
		c.bits(&m.Multiple)
	case BasicNack:
		number(c, &m.Tag, 8)
		c.bits(&m.Multiple, &m.Requeue)
	case BasicReject:
		number(c, &m.Tag, 8)
		c.bits(&m.Requeue)
	case BasicReturn:
		number(c, &m.Code, 2)
		c.short(&m.Text, &m.Exchange, &m.Key)
	case BasicQos:
		number(c, &m.PrefetchSize, 4)
		number(c, &m.Prefetch, 2)
		c.bits(&m.Global)
	case BasicConsume:
		c.ticket()
		c.short(&m.Queue, &m.Consumer)
		c.bits(&m.NoLocal, &m.NoAck, &m.Exclusive, &m.NoWait)
		c.table(&m.Args)
	case BasicCancel:
		c.short(&m.Consumer)
		c.bits(&m.NoWait)
	case BasicConsumeOK, BasicCancelOK:
		c.short(&m.Consumer)
	case BasicGet:
		c.ticket()
		c.short(&m.Queue)
		c.bits(&m.NoAck)
	case BasicGetOK:
		number(c, &m.Tag, 8)
		c.bits(&m.Redelivered)
		c.short(&m.Exchange, &m.Key)
		number(c, &m.Messages, 4)
	case BasicRecover, BasicRecoverAsync:
		c.bits(&m.Requeue)
	case ConfirmSelect:
		c.bits(&m.NoWait)
	default:
		return false
	}
	return true
}

func (m *Method) walkTopology(c *coder) bool {
	switch m.ID {
	case ExchangeDeclare:
		c.ticket()
		c.short(&m.Exchange, &m.Type)
		c.bits(&m.Passive, &m.Durable, &m.AutoDelete, &m.Internal, &m.NoWait)
		c.table(&m.Args)
	case ExchangeDelete:
		c.ticket()
		c.short(&m.Exchange)
		c.bits(&m.IfUnused, &m.NoWait)
	case ExchangeBind, ExchangeUnbind:
		c.ticket()
		c.short(&m.Destination, &m.Exchange, &m.Key)
		c.bits(&m.NoWait)
		c.table(&m.Args)
	case QueueDeclare:
		c.ticket()
		c.short(&m.Queue)
		c.bits(&m.Passive, &m.Durable, &m.Exclusive, &m.AutoDelete, &m.NoWait)
		c.table(&m.Args)
	case QueueDeclareOK:
		c.short(&m.Queue)
		number(c, &m.Messages, 4)
		number(c, &m.Consumers, 4)
	case QueueBind, QueueUnbind:
		c.ticket()
		if c.short(&m.Queue, &m.Exchange, &m.Key); m.ID == QueueBind {
			c.bits(&m.NoWait)
		}
		c.table(&m.Args)
	case QueuePurge:
		c.ticket()
		c.short(&m.Queue)
		c.bits(&m.NoWait)
	case QueueDelete:
		c.ticket()
		c.short(&m.Queue)
		c.bits(&m.IfUnused, &m.IfEmpty, &m.NoWait)
	case QueuePurgeOK, QueueDeleteOK:
		number(c, &m.Messages, 4)
	default:
		return false
	}
	return true
}

func (m *Method) walkConnection(c *coder) bool {
	switch m.ID {
	case ConnectionStart:
		number(c, new(uint16(9)), 2) // the version 0-9
		c.table(&m.Args)
		c.text(&m.Mechanism, 4)
		c.text(&m.Locale, 4)
	case ConnectionStartOK:
		c.table(&m.Args)
		c.short(&m.Mechanism)
		c.text(&m.Secret, 4)
		c.short(&m.Locale)
	case ConnectionSecure, ConnectionSecureOK, ChannelOpenOK:
		c.text(&m.Secret, 4)
	case ConnectionTune, ConnectionTuneOK:
		number(c, &m.ChannelMax, 2)
		number(c, &m.FrameMax, 4)
		number(c, &m.Heartbeat, 2)
	case ConnectionOpen:
		c.short(&m.Text, new(string))
		c.bits()
	case ConnectionOpenOK, ConnectionBlocked, ChannelOpen, BasicGetEmpty:
		c.short(&m.Text)
	case ConnectionUpdateSecret:
		c.text(&m.Secret, 4)
		c.short(&m.Text)
	case ConnectionClose, ChannelClose:
		number(c, &m.Code, 2)
		c.short(&m.Text)
		number(c, &m.Cause, 4)
	case ChannelFlow, ChannelFlowOK:
		c.bits(&m.Active)
	case AccessRequest:
		c.short(&m.Text)
		c.bits()
	case AccessRequestOK:
		number(c, new(uint16(1)), 2)
	default:
		return false
	}
	return true
}
