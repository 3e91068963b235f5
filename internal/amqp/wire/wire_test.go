package wire

import (
	"errors"
	"math"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"
)

func codeOf(err error) Code {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Code
	}
	return 0
}

func payloadOf(m *Method) string {
	frame := AppendMethod(nil, 0, m)
	return string(frame[HeadSize : len(frame)-1])
}

// long puts a length of four bytes before a text.
func long(s string) string { return string(appendUnsigned(nil, uint64(len(s)), 4)) + s }

const (
	oneField = Table("\x01kt\x01")
	ticket   = "\x00\x00"
	tag258   = "\x00\x00\x00\x00\x00\x00\x01\x02"
)

// layouts has the arguments of methods, written by hand in the order of the specification. A round trip cannot show a wrong order,
// because one description serves both directions.
var layouts = []struct {
	m     Method
	bytes string
}{
	{Method{ID: ConnectionStart, Args: oneField, Mechanism: "M", Locale: "L"}, "\x00\x09" + long(string(oneField)) + long("M") + long("L")},
	{Method{ID: ConnectionStartOK, Mechanism: "M", Secret: "S", Locale: "L"}, long("") + "\x01M" + long("S") + "\x01L"},
	{Method{ID: ConnectionSecure, Secret: "S"}, long("S")},
	{Method{ID: ConnectionSecureOK, Secret: "S"}, long("S")},
	{Method{ID: ConnectionTune, ChannelMax: 1, FrameMax: 2, Heartbeat: 3}, "\x00\x01\x00\x00\x00\x02\x00\x03"},
	{Method{ID: ConnectionTuneOK, ChannelMax: 1, FrameMax: 2, Heartbeat: 3}, "\x00\x01\x00\x00\x00\x02\x00\x03"},
	{Method{ID: ConnectionOpen, Text: "/"}, "\x01/\x00\x00"},
	{Method{ID: ConnectionOpenOK}, "\x00"},
	{Method{ID: ConnectionClose, Code: 320, Text: "T", Cause: QueueBind}, "\x01\x40\x01T\x00\x32\x00\x14"},
	{Method{ID: ConnectionBlocked, Text: "T"}, "\x01T"},
	{Method{ID: ConnectionUpdateSecret, Secret: "S", Text: "T"}, long("S") + "\x01T"},
	{Method{ID: ChannelOpen}, "\x00"},
	{Method{ID: ChannelOpenOK}, long("")},
	{Method{ID: ChannelFlow, Active: true}, "\x01"},
	{Method{ID: ChannelFlowOK, Active: true}, "\x01"},
	{Method{ID: ChannelClose, Code: 404, Text: "T", Cause: BasicGet}, "\x01\x94\x01T\x00\x3c\x00\x46"},
	{Method{ID: AccessRequest, Text: "T"}, "\x01T\x00"},
	{Method{ID: AccessRequestOK}, "\x00\x01"},
	{Method{ID: ExchangeDeclare, Exchange: "X", Type: "T", Passive: true, AutoDelete: true, NoWait: true}, ticket + "\x01X\x01T\x15" + long("")},
	{Method{ID: ExchangeDeclare, Durable: true, AutoDelete: true, Args: oneField}, ticket + "\x00\x00\x06" + long(string(oneField))},
	{Method{ID: ExchangeDeclare, Internal: true, NoWait: true}, ticket + "\x00\x00\x18" + long("")},
	{Method{ID: ExchangeDelete, Exchange: "X", IfUnused: true}, ticket + "\x01X\x01"},
	{Method{ID: ExchangeDelete, NoWait: true}, ticket + "\x00\x02"},
	{Method{ID: ExchangeBind, Destination: "D", Exchange: "X", Key: "K", NoWait: true}, ticket + "\x01D\x01X\x01K\x01" + long("")},
	{Method{ID: ExchangeUnbind, Destination: "D", Exchange: "X", Key: "K"}, ticket + "\x01D\x01X\x01K\x00" + long("")},
	{Method{ID: QueueDeclare, Queue: "Q", Passive: true, Exclusive: true, NoWait: true}, ticket + "\x01Q\x15" + long("")},
	{Method{ID: QueueDeclare, Durable: true, Exclusive: true}, ticket + "\x00\x06" + long("")},
	{Method{ID: QueueDeclare, AutoDelete: true, NoWait: true}, ticket + "\x00\x18" + long("")},
	{Method{ID: QueueDeclareOK, Queue: "Q", Messages: 1, Consumers: 2}, "\x01Q\x00\x00\x00\x01\x00\x00\x00\x02"},
	{Method{ID: QueueBind, Queue: "Q", Exchange: "X", Key: "K", NoWait: true}, ticket + "\x01Q\x01X\x01K\x01" + long("")},
	{Method{ID: QueueUnbind, Queue: "Q", Exchange: "X", Key: "K"}, ticket + "\x01Q\x01X\x01K" + long("")},
	{Method{ID: QueuePurge, Queue: "Q", NoWait: true}, ticket + "\x01Q\x01"},
	{Method{ID: QueuePurgeOK, Messages: 1}, "\x00\x00\x00\x01"},
	{Method{ID: QueueDelete, Queue: "Q", IfUnused: true, NoWait: true}, ticket + "\x01Q\x05"},
	{Method{ID: QueueDelete, IfEmpty: true, NoWait: true}, ticket + "\x00\x06"},
	{Method{ID: QueueDeleteOK, Messages: 1}, "\x00\x00\x00\x01"},
	{Method{ID: BasicQos, PrefetchSize: 1, Prefetch: 2, Global: true}, "\x00\x00\x00\x01\x00\x02\x01"},
	{Method{ID: BasicConsume, Queue: "Q", Consumer: "C", NoLocal: true, Exclusive: true}, ticket + "\x01Q\x01C\x05" + long("")},
	{Method{ID: BasicConsume, NoAck: true, Exclusive: true}, ticket + "\x00\x00\x06" + long("")},
	{Method{ID: BasicConsume, NoWait: true}, ticket + "\x00\x00\x08" + long("")},
	{Method{ID: BasicConsumeOK, Consumer: "C"}, "\x01C"},
	{Method{ID: BasicCancel, Consumer: "C", NoWait: true}, "\x01C\x01"},
	{Method{ID: BasicCancelOK, Consumer: "C"}, "\x01C"},
	{Method{ID: BasicPublish, Exchange: "X", Key: "K", Mandatory: true}, ticket + "\x01X\x01K\x01"},
	{Method{ID: BasicPublish, Immediate: true}, ticket + "\x00\x00\x02"},
	{Method{ID: BasicReturn, Code: NoRoute, Text: "T", Exchange: "X", Key: "K"}, "\x01\x38\x01T\x01X\x01K"},
	{Method{ID: BasicDeliver, Consumer: "C", Tag: 258, Redelivered: true, Exchange: "X", Key: "K"}, "\x01C" + tag258 + "\x01\x01X\x01K"},
	{Method{ID: BasicGet, Queue: "Q", NoAck: true}, ticket + "\x01Q\x01"},
	{Method{ID: BasicGetOK, Tag: 258, Redelivered: true, Exchange: "X", Key: "K", Messages: 1}, tag258 + "\x01\x01X\x01K\x00\x00\x00\x01"},
	{Method{ID: BasicGetEmpty}, "\x00"},
	{Method{ID: BasicAck, Tag: 258, Multiple: true}, tag258 + "\x01"},
	{Method{ID: BasicReject, Tag: 258, Requeue: true}, tag258 + "\x01"},
	{Method{ID: BasicNack, Tag: 258, Multiple: true}, tag258 + "\x01"},
	{Method{ID: BasicNack, Tag: 258, Requeue: true}, tag258 + "\x02"},
	{Method{ID: BasicRecoverAsync, Requeue: true}, "\x01"},
	{Method{ID: BasicRecover, Requeue: true}, "\x01"},
	{Method{ID: ConfirmSelect, NoWait: true}, "\x01"},
}

func TestLayoutOfMethods(t *testing.T) {
	listed := map[ID]bool{}
	for _, l := range layouts {
		listed[l.m.ID] = true
		want := string(appendUnsigned(nil, uint64(l.m.ID), 4)) + l.bytes
		if got := payloadOf(&l.m); got != want {
			t.Errorf("%v is encoded as %q, want %q", l.m.ID, got, want)
		}
		var m Method
		if err := ParseMethod(want, &m); err != nil || m != l.m {
			t.Errorf("%v is read as %+v, %v", l.m.ID, m, err)
		}
		for n := range len(want) {
			if err := ParseMethod(want[:n], &m); codeOf(err) != FrameError {
				t.Errorf("the first %d bytes of %v: %v", n, l.m.ID, err)
			}
		}
		if err := ParseMethod(want+"\x00", &m); codeOf(err) != FrameError {
			t.Errorf("%v with a further byte: %v", l.m.ID, err)
		}
	}
	for id := range methodNames {
		payload := payloadOf(&Method{ID: id})
		if err := ParseMethod(payload, new(Method)); err != nil || !listed[id] && len(payload) != 4 {
			t.Errorf("%v has no layout in this test, and the payload %q: %v", id, payload, err)
		}
	}
}

func TestUnknownMethod(t *testing.T) {
	err := ParseMethod("\x00\x3c\x00\x63", new(Method))
	if codeOf(err) != CommandInvalid || !strings.Contains(err.Error(), "method 99 of class 60") {
		t.Error(err)
	}
}

func TestLongShortStringKeepsItsFrameValid(t *testing.T) {
	sent := Method{ID: BasicDeliver, Key: strings.Repeat("k", 300)}
	var got Method
	if err := ParseMethod(payloadOf(&sent), &got); err != nil || len(got.Key) != MaxShort || len(sent.Key) != 300 {
		t.Errorf("the key has %d bytes, and the caller's %d: %v", len(got.Key), len(sent.Key), err)
	}
}

func TestReplyTextIsValidUTF8(t *testing.T) {
	for _, text := range []string{"\xff", strings.Repeat("ä", 200), "x" + strings.Repeat("ä", 200)} {
		m := (&Error{Code: NotFound, Text: text, Cause: BasicGet}).Close(ChannelClose)
		if len(m.Text) > MaxShort || !utf8.ValidString(m.Text) || !strings.HasPrefix(m.Text, "NOT_FOUND - ") || m.Cause != BasicGet {
			t.Errorf("got %+v", m)
		}
	}
}

// The specification has s for a short string, l without a sign, and U. RabbitMQ and its clients differ.
func TestErrataOfTypeTags(t *testing.T) {
	ones := strings.Repeat("\xff", 8)
	for _, c := range []struct {
		encoded, shown string
		plain          Value
	}{
		{"t\x02", "true", Bool(true)}, {"t\x00", "false", Bool(false)},
		{"b\xff", "-1", Int(-1)}, {"B\xff", "255", Int(255)},
		{"s\xff\xfe", "-2", Int(-2)}, {"u\xff\xfe", "65534", Int(65534)},
		{"I" + ones[:4], "-1", Int(-1)}, {"i" + ones[:4], "4294967295", Int(math.MaxUint32)},
		{"l" + ones, "-1", Int(-1)}, {"L" + ones, "-1", Int(-1)},
		{"f\x3f\xc0\x00\x00", "1.5", Float(1.5)}, {"d\x3f\xf8\x00\x00\x00\x00\x00\x00", "1.5", Float(1.5)},
		{"D\x02\x00\x00\x01\x02", "258e-2", Value{KindDecimal, "\x02\x00\x00\x01\x02"}},
		{"T" + tag258, "1970-01-01T00:04:18Z", Time(time.Unix(258, 0))},
		{"S" + long("a"), "a", String("a")}, {"x" + long("a"), "a", String("a")},
		{"A" + long("S"+long("a")+"V"), "[a, none]", Array(String("a"), Value{Kind: KindVoid})},
		{"F" + long(string(oneField)), "{k: true}", Nested(oneField)},
		{"V", "none", Value{Kind: KindVoid}},
	} {
		table := Table("\x01v"+c.encoded) + oneField
		v := table.Get("v")
		if !table.Valid() || !table.Get("k").True() || v.Plain() != c.plain || v.String() != c.shown || NewTable(table.Fields()...) != table {
			t.Errorf("%q is read as %#v", c.encoded, table.Fields())
		}
	}
	if Table("\x01vU\x00\x01").Valid() {
		t.Error("the tag U is valid")
	}
}

func TestEditsOfTables(t *testing.T) {
	a1, a2, b, c := Field{"a", Int(1)}, Field{"a", Int(2)}, Field{"b", Strings("x", "y")}, Field{"c", Bool(true)}
	table := NewTable(b, a2, c, a1)
	for what, tables := range map[string][2]Table{
		"Sorted":  {table.Sorted(), NewTable(a2, a1, b, c)},
		"Without": {table.Without("a", "z"), NewTable(b, c)},
		"With":    {table.With(a1), NewTable(b, c, a1)},
	} {
		if tables[0] != tables[1] {
			t.Errorf("%s: got %v, want %v", what, Nested(tables[0]), Nested(tables[1]))
		}
	}
	if table.Get("a") != a2.Value || table.Get("z") != (Value{}) || !slices.Equal(table.Get("b").Texts(), []string{"x", "y"}) {
		t.Errorf("Get misreads %v", Nested(table))
	}
}

// deep returns a table of a depth. Its inner levels are tables and arrays in turn.
func deep(depth int) Table {
	var table Table
	v := Nested("")
	for level := 1; level < depth; level++ {
		if table = NewTable(Field{"k", v}); level%2 == 0 {
			v = Nested(table)
		} else {
			v = Array(v)
		}
	}
	return table
}

func TestDepthIsBounded(t *testing.T) {
	for depth, want := range map[int]Code{1: 0, MaxDepth: 0, MaxDepth + 1: FrameError, 2000: FrameError} {
		p := Properties{Present: HasHeaders, Headers: deep(depth)}
		inMethod := ParseMethod(payloadOf(&Method{ID: QueueDeclare, Args: p.Headers}), new(Method))
		if inProperties := ParseProperties(p.Encode(), &p); codeOf(inMethod) != want || codeOf(inProperties) != want {
			t.Errorf("depth %d: %v; %v", depth, inMethod, inProperties)
		}
	}
}

const allProperties = "\xff\xfc\x01a\x01b\x00\x00\x00\x04" + string(oneField) + "\x02\x09\x01c\x01d\x01e\x01f" + tag258 + "\x01g\x01h\x01i\x01j"

func TestLayoutOfProperties(t *testing.T) {
	for encoded, want := range map[string]Properties{
		"\x00\x00":         {},
		"\x80\x00\x00":     {Present: HasContentType},
		"\x09\x00\x05\x00": {Present: HasPriority | HasExpiration, Priority: 5},
		allProperties: {
			Present: 0xfffc, ContentType: "a", ContentEncoding: "b", Headers: oneField, DeliveryMode: 2, Priority: 9, CorrelationID: "c", ReplyTo: "d",
			Expiration: "e", MessageID: "f", Timestamp: 258, Type: "g", UserID: "h", AppID: "i", ClusterID: "j",
		},
	} {
		p := Properties{AppID: "of the last message"}
		if err := ParseProperties(encoded, &p); err != nil || p != want || p.Encode() != encoded {
			t.Errorf("%q is read as %+v, %v", encoded, p, err)
		}
	}
	for _, bad := range []string{"", "\x00", "\x00\x01", "\x00\x02", "\x00\x00\x00", "\x80\x00", allProperties[:len(allProperties)-1]} {
		if err := ParseProperties(bad, new(Properties)); codeOf(err) != FrameError {
			t.Errorf("%q: %v", bad, err)
		}
	}
}

func TestLayoutOfFrames(t *testing.T) {
	got := AppendContent(AppendMethod(AppendHeartbeat([]byte("before")), 258, &Method{ID: TxSelect}), 1, "\x00\x00", []byte("abc"), Overhead+2)
	want := "before" + "\x08\x00\x00" + long("") + "\xce" + "\x01\x01\x02" + long("\x00\x5a\x00\x0a") + "\xce" +
		"\x02\x00\x01" + long("\x00\x3c\x00\x00\x00\x00\x00\x00\x00\x00\x00\x03\x00\x00") + "\xce" +
		"\x03\x00\x01" + long("ab") + "\xce" + "\x03\x00\x01" + long("c") + "\xce"
	if string(got) != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if _, _, err := ParseHeader("\x00\x32\x00\x00" + tag258 + "\x00\x00"); codeOf(err) != UnexpectedFrame {
		t.Errorf("a header of another class: %v", err)
	}
}

// A decoder's results are parts of its input, so no length can make it allocate. Only an error takes memory.
func TestDecodersDoNotAllocate(t *testing.T) {
	large := NewTable(Field{"k", String(strings.Repeat("v", 1<<20))}, Field{"deep", Nested(deep(MaxDepth - 1))})
	method, properties := payloadOf(&Method{ID: QueueDeclare, Args: large}), (&Properties{Present: HasHeaders, Headers: large}).Encode()
	var m Method
	var p Properties
	if n := testing.AllocsPerRun(10, func() {
		if err := errors.Join(ParseMethod(method, &m), ParseProperties(properties, &p)); err != nil {
			t.Fatal(err)
		}
		for _, announced := range []Table{"\x01kS\xff\xff\xff\xff", "\x01kx\x7f\xff\xff\xff", "\x01kA\xff\xff\xff\xff", "\x01kF\xff\xff\xff\xff", "\xff"} {
			if announced.Valid() || announced.Get("k").Kind != 0 {
				t.Fatalf("%q is accepted", announced)
			}
		}
	}); n > 0 {
		t.Errorf("the decoders allocate %v times", n)
	}
}

func TestTextOfDeepValueEnds(t *testing.T) {
	for depth, cut := range map[int]bool{MaxDepth: false, 2000: true} {
		text := Nested(deep(depth)).String()
		if strings.Contains(text, "...") != cut || len(text) > 10*MaxDepth {
			t.Errorf("a value with %d levels has the text %.400s", depth, text)
		}
	}
}
