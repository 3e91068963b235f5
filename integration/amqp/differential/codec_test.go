//go:build amqp && linux

package differential

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// A layout describes a method. Each field is NAME:TYPE; the types are b for a bit, 1, 2, 4 and 8 for integers of so many bytes,
// s and S for short and long strings, and T for a table. The comparison ignores fields named _.
type layout struct {
	class, id int
	fields    string
}

const (
	closeFields = "code:2 _:s class:2 method:2"
	bindFields  = "_:2 destination:s source:s routing-key:s no-wait:b arguments:T"
	properties  = "content-type:s content-encoding:s headers:T delivery-mode:1 priority:1 correlation-id:s reply-to:s expiration:s " +
		"message-id:s timestamp:8 type:s user-id:s app-id:s cluster-id:s"
)

var layouts = map[string]layout{
	"connection.start":     {10, 10, ""},
	"connection.start-ok":  {10, 11, "properties:T mechanism:s response:S locale:s"},
	"connection.tune":      {10, 30, ""},
	"connection.tune-ok":   {10, 31, "channel-max:2 frame-max:4 heartbeat:2"},
	"connection.open":      {10, 40, "virtual-host:s _:s _:b"},
	"connection.open-ok":   {10, 41, ""},
	"connection.close":     {10, 50, closeFields},
	"connection.close-ok":  {10, 51, ""},
	"connection.blocked":   {10, 60, ""},
	"connection.unblocked": {10, 61, ""},
	"channel.open":         {20, 10, "_:s"},
	"channel.open-ok":      {20, 11, ""},
	"channel.flow":         {20, 20, "active:b"},
	"channel.flow-ok":      {20, 21, "active:b"},
	"channel.close":        {20, 40, closeFields},
	"channel.close-ok":     {20, 41, ""},
	"exchange.declare":     {40, 10, "_:2 exchange:s type:s passive:b durable:b auto-delete:b internal:b no-wait:b arguments:T"},
	"exchange.declare-ok":  {40, 11, ""},
	"exchange.delete":      {40, 20, "_:2 exchange:s if-unused:b no-wait:b"},
	"exchange.delete-ok":   {40, 21, ""},
	"exchange.bind":        {40, 30, bindFields},
	"exchange.bind-ok":     {40, 31, ""},
	"exchange.unbind":      {40, 40, bindFields},
	"exchange.unbind-ok":   {40, 51, ""},
	"queue.declare":        {50, 10, "_:2 queue:s passive:b durable:b exclusive:b auto-delete:b no-wait:b arguments:T"},
	"queue.declare-ok":     {50, 11, "queue:s messages:4 consumers:4"},
	"queue.bind":           {50, 20, "_:2 queue:s exchange:s routing-key:s no-wait:b arguments:T"},
	"queue.bind-ok":        {50, 21, ""},
	"queue.purge":          {50, 30, "_:2 queue:s no-wait:b"},
	"queue.purge-ok":       {50, 31, "messages:4"},
	"queue.delete":         {50, 40, "_:2 queue:s if-unused:b if-empty:b no-wait:b"},
	"queue.delete-ok":      {50, 41, "messages:4"},
	"queue.unbind":         {50, 50, "_:2 queue:s exchange:s routing-key:s arguments:T"},
	"queue.unbind-ok":      {50, 51, ""},
	"basic.qos":            {60, 10, "size:4 count:2 global:b"},
	"basic.qos-ok":         {60, 11, ""},
	"basic.consume":        {60, 20, "_:2 queue:s consumer:s no-local:b no-ack:b exclusive:b no-wait:b arguments:T"},
	"basic.consume-ok":     {60, 21, "consumer:s"},
	"basic.cancel":         {60, 30, "consumer:s no-wait:b"},
	"basic.cancel-ok":      {60, 31, "consumer:s"},
	"basic.publish":        {60, 40, "_:2 exchange:s routing-key:s mandatory:b immediate:b"},
	"basic.return":         {60, 50, "code:2 _:s exchange:s routing-key:s"},
	"basic.deliver":        {60, 60, "consumer:s tag:8 redelivered:b exchange:s routing-key:s"},
	"basic.get":            {60, 70, "_:2 queue:s no-ack:b"},
	"basic.get-ok":         {60, 71, "tag:8 redelivered:b exchange:s routing-key:s messages:4"},
	"basic.get-empty":      {60, 72, ""},
	"basic.ack":            {60, 80, "tag:8 multiple:b"},
	"basic.reject":         {60, 90, "tag:8 requeue:b"},
	"basic.recover-async":  {60, 100, "requeue:b"},
	"basic.recover":        {60, 110, "requeue:b"},
	"basic.recover-ok":     {60, 111, ""},
	"basic.nack":           {60, 120, "tag:8 multiple:b requeue:b"},
	"confirm.select":       {85, 10, "no-wait:b"},
	"confirm.select-ok":    {85, 11, ""},
	"tx.select":            {90, 10, ""},
	"tx.select-ok":         {90, 11, ""},
	"tx.commit":            {90, 20, ""},
	"tx.commit-ok":         {90, 21, ""},
	"tx.rollback":          {90, 30, ""},
	"tx.rollback-ok":       {90, 31, ""},
}

var methodNames = func() map[[2]int]string {
	names := map[[2]int]string{}
	for name, l := range layouts {
		names[[2]int{l.class, l.id}] = name
	}
	return names
}()

// A table has the fields of a method, or is a table of AMQP. A missing field is zero.
type table = map[string]any

func text(t table, name string) string { s, _ := t[name].(string); return s }
func bit(t table, name string) bool    { return t[name] == true }
func inner(t table, name string) table { in, _ := t[name].(table); return in }

// number also reads the numbers of decoded JSON.
func number(t table, name string) int {
	if f, ok := t[name].(float64); ok {
		return int(f)
	}
	n, _ := t[name].(int)
	return n
}

// An encoder appends to out. It gives each string to expand first.
type encoder struct {
	out    []byte
	expand func(string) string
}

func (e *encoder) integer(size, n int) {
	for i := size - 1; i >= 0; i-- {
		e.out = append(e.out, byte(n>>(8*i)))
	}
}

func (e *encoder) text(size int, s string) {
	s = e.expand(s)
	e.integer(size, len(s))
	e.out = append(e.out, s...)
}

// sized writes the length of what write appends, and then that.
func (e *encoder) sized(write func()) {
	at := len(e.out)
	e.integer(4, 0)
	write()
	binary.BigEndian.PutUint32(e.out[at:], uint32(len(e.out)-at-4))
}

func (e *encoder) frame(kind, channel int, write func()) {
	e.integer(1, kind)
	e.integer(2, channel)
	e.sized(write)
	e.integer(1, 0xce)
}

func (e *encoder) fields(list string, t table) {
	bits := 0
	for field := range strings.FieldsSeq(list) {
		name, kind, _ := strings.Cut(field, ":")
		switch kind {
		case "b":
			if bits == 0 {
				e.integer(1, 0)
			}
			if bit(t, name) {
				e.out[len(e.out)-1] |= 1 << bits
			}
			bits++
		case "s":
			e.text(1, text(t, name))
		case "S":
			e.text(4, text(t, name))
		case "T":
			e.table(inner(t, name))
		default:
			e.integer(int(kind[0]-'0'), number(t, name))
		}
	}
}

func (e *encoder) table(t table) {
	e.sized(func() {
		for _, name := range sorted(t) {
			e.text(1, name)
			e.value(t[name])
		}
	})
}

func (e *encoder) value(v any) {
	switch v := v.(type) {
	case nil:
		e.integer(1, 'V')
	case bool:
		e.integer(1, 't')
		e.fields("v:b", table{"v": v})
	case int, float64:
		e.integer(1, 'I')
		e.fields("v:4", table{"v": v})
	case string:
		if digits, ok := strings.CutPrefix(v, "l:"); ok {
			n, _ := strconv.Atoi(digits)
			e.integer(1, 'l')
			e.integer(8, n)
			return
		}
		e.integer(1, 'S')
		e.text(4, v)
	case []any:
		e.integer(1, 'A')
		e.sized(func() {
			for _, element := range v {
				e.value(element)
			}
		})
	case table:
		e.integer(1, 'F')
		e.table(v)
	default:
		panic(fmt.Sprintf("a table cannot hold a %T", v))
	}
}

// method writes a method. For a publish it also writes the content; the field repeat multiplies the body.
func (e *encoder) method(channel int, name string, t table) {
	l := layouts[name]
	e.frame(1, channel, func() {
		e.integer(2, l.class)
		e.integer(2, l.id)
		e.fields(l.fields, t)
	})
	if name != "basic.publish" {
		return
	}
	body := []byte(strings.Repeat(text(t, "body"), max(1, number(t, "repeat"))))
	flags, present := 0, ""
	for i, field := range strings.Fields(properties) {
		if _, ok := t[field[:len(field)-2]]; ok {
			flags |= 0x8000 >> i
			present += " " + field
		}
	}
	e.frame(2, channel, func() {
		e.fields("class:2 weight:2 size:8 flags:2", table{"class": l.class, "size": len(body), "flags": flags})
		e.fields(present, t)
	})
	for part := range slices.Chunk(body, frameMax-8) {
		e.frame(3, channel, func() { e.out = append(e.out, part...) })
	}
}

// A decoder turns bytes into texts that the test can compare. It gives each string to abridge.
type decoder struct {
	in      []byte
	abridge func(string) string
	bad     bool
}

func (d *decoder) take(n int) []byte {
	if n > len(d.in) {
		d.bad, n = true, len(d.in)
	}
	b := d.in[:n]
	d.in = d.in[n:]
	return b
}

func (d *decoder) integer(size int) (n int) {
	for _, b := range d.take(size) {
		n = n<<8 | int(b)
	}
	return n
}

func (d *decoder) text(size int) string { return d.abridge(string(d.take(d.integer(size)))) }

// fields adds the fields to the map. Each entry of a table also becomes a field.
func (d *decoder) fields(list string, into map[string]string) {
	bits, flags := 0, 0
	for field := range strings.FieldsSeq(list) {
		name, kind, _ := strings.Cut(field, ":")
		switch kind {
		case "b":
			if bits == 0 {
				flags = d.integer(1)
			}
			if flags>>bits&1 == 1 {
				into[name] = "true"
			}
			bits++
		case "s":
			into[name] = d.text(1)
		case "T":
			into[name] = "{}"
			for _, entry := range d.list(true) {
				key, value, _ := strings.Cut(entry, "=")
				into[name+"."+key] += value
			}
		default:
			into[name] = strconv.Itoa(d.integer(int(kind[0] - '0')))
		}
	}
	delete(into, "_")
}

// list returns the values of an array, or the sorted entries of a table.
func (d *decoder) list(named bool) (list []string) {
	in := decoder{in: d.take(d.integer(4)), abridge: d.abridge}
	for len(in.in) > 0 {
		name := ""
		if named {
			name = in.text(1) + "="
		}
		list = append(list, name+in.value())
	}
	if named {
		slices.Sort(list)
	}
	d.bad = d.bad || in.bad
	return list
}

var valueSizes = map[byte]int{'V': 0, 't': 1, 'b': 1, 'B': 1, 's': 2, 'u': 2, 'I': 4, 'i': 4, 'f': 4, 'D': 5, 'l': 8, 'L': 8, 'd': 8}

func (d *decoder) value() string {
	switch tag := byte(d.integer(1)); tag {
	case 'S', 'x':
		return fmt.Sprintf("%c:%s", tag, d.text(4))
	case 'T': // only x-death has one
		d.take(8)
		return "T"
	case 'A':
		return "[" + strings.Join(d.list(false), ",") + "]"
	case 'F':
		return "{" + strings.Join(d.list(true), ",") + "}"
	default:
		size, known := valueSizes[tag]
		d.bad = d.bad || !known
		return fmt.Sprintf("%c:%d", tag, d.integer(size))
	}
}
