package message

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
	"unicode/utf8"
)

// AppendMembers appends the whole message as the members of a JSON object, without
// the braces. FromRecord converts such an object back into an equal message. The
// members are:
//
//	key, ttl, deliver_at   only where there are: text, 1h30m, RFC 3339
//	fields                 as AppendTyped writes them
//	headers                an object of texts
//	body                   text, or null where it is not UTF-8
//	body_base64            the body where it is not UTF-8
func (m *Message) AppendMembers(dst []byte) []byte {
	if m.Key != "" {
		dst = append(appendQuoted(append(dst, `"key":`...), m.Key), ',')
	}
	if m.TTL != 0 {
		dst = append(append(append(dst, `"ttl":"`...), m.TTL.String()...), `",`...)
	}
	if !m.DeliverAt.IsZero() {
		dst = append(appendTime(append(dst, `"deliver_at":`...), m.DeliverAt), ',')
	}
	dst = m.AppendTyped(append(dst, `"fields":`...))
	dst = AppendHeaders(append(dst, `,"headers":`...), m.Headers)
	if utf8.Valid(m.Body) {
		return appendQuoted(append(dst, `,"body":`...), string(m.Body))
	}
	return appendBase64(append(dst, `,"body":null,"body_base64":`...), m.Body)
}

// AppendHeaders appends headers as a JSON object without white space, in their
// order.
func AppendHeaders(dst []byte, headers []Header) []byte {
	dst = append(dst, '{')
	for i, h := range headers {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = appendQuoted(append(appendQuoted(dst, h.Name), ':'), h.Value)
	}
	return append(dst, '}')
}

// AppendText appends s as a JSON string.
func AppendText(dst []byte, s string) []byte { return appendQuoted(dst, s) }

// ParseHeaders parses headers as AppendHeaders writes them. Errors are those of
// FromJSON.
func ParseHeaders(text []byte) ([]Header, error) {
	p := scanner{s: text, kind: ErrJSON}
	var d jsonReader
	list, err := d.headers(&p)
	if err != nil {
		return nil, err
	}
	if _, err := finish(&p, &list); err != nil {
		return nil, err
	}
	return list, nil
}

// ErrForeign means that a JSON object has members that AppendMembers does not write.
// FromJSON can read such an object: it makes each member a field.
var ErrForeign = fmt.Errorf("%w of a member", ErrName)

// FromRecord converts a JSON object with the members that AppendMembers writes into a
// message. Members that are absent or null are empty. If body is not a string, its JSON text is the body.
//
// An object with fields, headers and a body may have more members. store, durables,
// id, version, stamp, count and lost describe where the message was, and are ignored. typed is
// written by AppendTypes, and is read. due_at is the real end of a delay, and replaces deliver_at.
//
// Errors are those of FromJSON, or wrap ErrForeign. The message does not share the
// bytes of line.
func FromRecord(line []byte) (*Message, error) {
	p := scanner{s: line, kind: ErrJSON}
	d := recordReader{jsonReader: jsonReader{typed: true}, m: &Message{}, seen: make(map[string]struct{})}
	err := d.members(&p, func(at int, name string) error {
		if _, twice := d.seen[name]; twice {
			return p.fail(at, ErrDuplicate, "the member is there twice")
		}
		d.seen[name] = struct{}{}
		if p.space() == 'n' && p.word("null") {
			return nil
		}
		return d.take(&p, at, name)
	})
	if err != nil {
		return nil, err
	}
	if d.place != "" && !d.exported() {
		p.path = append(p.path[:0], d.place...)
		return nil, p.fail(d.placeAt, ErrForeign, "it would be lost: only beside fields, headers and body does it say where a message was")
	}
	if d.retyped != len(d.values) {
		return nil, p.fail(d.typedAt, ErrValue, "typed has fields that are not in fields")
	}
	if !d.due.IsZero() {
		d.m.DeliverAt = d.due
	}
	return finish(&p, d.m)
}

// recordReader reads the members of a whole message.
type recordReader struct {
	jsonReader
	m       *Message
	seen    map[string]struct{}
	typedAt int    // where the member typed began
	place   string // the first member that says where the message was
	placeAt int
	due     time.Time // it replaces deliver_at
}

// exported reports whether the object has all members that every export writes.
func (d *recordReader) exported() bool {
	has := func(name string) bool { _, found := d.seen[name]; return found }
	return has("fields") && has("headers") && (has("body") || has("body_base64"))
}

// retype reads the values of fields that JSON cannot represent. They replace the values
// of fields that follow in the text.
func (d *recordReader) retype(p *scanner, at int) error {
	p.path = p.path[:0]
	typed, err := d.object(p, 1)
	if err != nil {
		return err
	}
	d.typedAt, d.values = at, make(map[string]Value, len(typed.Fields))
	for _, f := range typed.Fields {
		d.values[f.Name] = f.Value
	}
	for i := range d.m.Fields {
		if v, found := d.values[d.m.Fields[i].Name]; found {
			d.m.Fields[i].Value = v
			d.retyped++
		}
	}
	return nil
}

func (d *recordReader) take(p *scanner, at int, name string) (err error) {
	switch name {
	case "store", "durables", "maps", "id", "version", "stamp", "count", "lost", "amqp":
		if d.place == "" {
			d.place, d.placeAt = name, at
		}
		skipped := jsonReader{unread: true}
		_, err = skipped.value(p, 1)
	case "typed":
		err = d.retype(p, at)
	case "fields":
		p.path = p.path[:0] // the paths of the fields are sufficient
		var fields *Message
		if fields, err = d.object(p, 1); err == nil {
			d.m.Fields = fields.Fields
		}
	case "headers":
		d.m.Headers, err = d.headers(p)
	case "body":
		if p.space() != '"' {
			return d.valueAsBody(p)
		}
		err = d.body(p, func(s string) ([]byte, string) { return []byte(s), "" })
	case "body_base64":
		err = d.body(p, func(s string) ([]byte, string) {
			v, problem := bytesFromText(s)
			b, _ := v.AsBytes()
			return b, problem
		})
	case "key":
		d.m.Key, err = p.text()
	case "ttl":
		d.m.TTL, err = parsedText(p, ParseTTL)
	case "deliver_at":
		d.m.DeliverAt, err = parsedText(p, ParseInstant)
	case "due_at":
		if d.place == "" {
			d.place, d.placeAt = name, at
		}
		d.due, err = parsedText(p, ParseInstant)
	default:
		return p.fail(at, ErrForeign, "no such member; a message has key, ttl, deliver_at, fields, headers, body and body_base64")
	}
	return err
}

// ParseTTL parses the time to live of a message. problem says what is wrong; it is
// empty on success.
func ParseTTL(s string) (ttl time.Duration, problem string) {
	d, err := time.ParseDuration(s)
	if err != nil || d <= 0 {
		return 0, "it must be a time above 0, such as 1m30s"
	}
	return d, ""
}

// ParseInstant parses the time at which a message is to be delivered. problem says
// what is wrong; it is empty on success.
func ParseInstant(s string) (at time.Time, problem string) {
	t, problem := ParseTime(s)
	if problem == "" && t.IsZero() {
		problem = "it is the zero time"
	}
	return t, problem
}

// ParseTime parses a time in RFC 3339, or as databases and spreadsheets write it: with
// a space before the time of day, without seconds or without a time of day, or with a
// date such as 31.12.2006. A time without an offset is in UTC. problem says what is
// wrong; it is empty on success.
func ParseTime(s string) (t time.Time, problem string) { return ParseTimeIn(s, time.UTC) }

// ParseTimeIn is ParseTime with the zone of a time that has no offset. If local is nil, it refuses such a time.
// It also refuses one that the clocks of the zone skip or show twice.
func ParseTimeIn(s string, local *time.Location) (t time.Time, problem string) {
	if t, err := time.Parse(time.RFC3339Nano, s); err == nil {
		return t, ""
	}
	date, clock := strings.TrimSpace(s), ""
	if i := strings.IndexAny(date, "T "); i >= 0 {
		date, clock = date[:i], strings.TrimSpace(date[i+1:])
	}
	layout := "2006-1-2"
	switch first := strings.IndexAny(date, "-/"); {
	case strings.Trim(date, "0123456789.,") == "" && strings.Count(date, ".") < 2:
		return time.Time{}, "a number alone is no time, since its unit and beginning are not known: write it as in 2006-01-02T15:04:05Z"
	case strings.Contains(date, "."):
		layout = "2.1.2006"
	case first == 1 || first == 2:
		return time.Time{}, "it is not clear which number is the day and which the month: write it as in 2006-01-02T15:04:05Z"
	case strings.Contains(date, "/"):
		layout = "2006/1/2"
	}
	zone := ""
	if i := strings.IndexAny(clock, "+-Z "); i >= 0 {
		clock, zone = clock[:i], strings.TrimSpace(clock[i:])
	}
	if strings.Count(clock, ":") == 1 {
		clock += ":00"
	}
	named := zone != ""
	if zone == "" || zone == "Z" || zone == "UTC" || zone == "GMT" {
		zone = "+00:00"
	}
	if clock != "" || zone != "+00:00" {
		layout += " 15:04:05 -07"
		switch len(zone) {
		case len("+0000"):
			layout += "00"
		case len("+00:00"):
			layout += ":00"
		}
		date += " " + clock + " " + zone
	}
	t, err := time.Parse(layout, date)
	switch {
	case err != nil:
		return time.Time{}, "it is no time such as 2006-01-02T15:04:05Z"
	case named:
		return t.UTC(), ""
	case local == nil:
		return time.Time{}, "it has no offset, so its time zone is not known: write it as in 2006-01-02T15:04:05Z or 2006-01-02T15:04:05-05:00"
	}
	return onClocksOf(t.UTC(), local)
}

// onClocksOf returns the moment at which the clocks of a zone show what those of UTC show at wall.
func onClocksOf(wall time.Time, zone *time.Location) (t time.Time, problem string) {
	var moments []time.Time
	for _, days := range []int{-1, 1} { // the offsets before and after a change
		_, offset := wall.AddDate(0, 0, days).In(zone).Zone()
		t := wall.Add(-time.Duration(offset) * time.Second)
		if _, has := t.In(zone).Zone(); has == offset && !slices.ContainsFunc(moments, t.Equal) {
			moments = append(moments, t)
		}
	}
	if len(moments) != 1 {
		return time.Time{}, "the local clocks change on that day, and show this time twice or never: add its offset, as in 2006-01-02T15:04:05-05:00"
	}
	return moments[0], ""
}

// body reads the body. The object may have only one of its two members.
func (d *recordReader) body(p *scanner, decode func(string) ([]byte, string)) error {
	b, err := parsedText(p, func(s string) ([]byte, string) {
		b, problem := decode(s)
		if len(b) > 0 && len(d.m.Body) > 0 {
			return nil, "both body and body_base64 are there"
		}
		return b, problem
	})
	if len(b) > 0 {
		d.m.Body = b
	}
	return err
}

// valueAsBody reads a value that is not a string. Its text is the body, so it may be any JSON.
func (d *recordReader) valueAsBody(p *scanner) error {
	var value json.RawMessage
	switch err := json.NewDecoder(bytes.NewReader(p.s[p.pos:])).Decode(&value); {
	case errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF):
		return p.fail(len(p.s), nil, "the value does not end")
	case err != nil:
		return p.fail(p.pos, nil, "%v", err)
	case !utf8.Valid(value):
		return p.fail(p.pos, ErrUTF8, "the value is not UTF-8")
	case bytes.HasPrefix(bytes.TrimLeft(value, "{ \t\r\n"), []byte(`"_bytes"`)):
		return p.fail(p.pos, nil, "_bytes is for fields; give the bytes of a body as body_base64")
	case len(d.m.Body) > 0:
		return p.fail(p.pos, ErrValue, "both body and body_base64 are there")
	}
	p.pos, d.m.Body = p.pos+len(value), value
	return nil
}

func (d *jsonReader) headers(p *scanner) (list []Header, err error) {
	seen := make(map[string]struct{})
	err = d.members(p, func(at int, name string) error {
		if err := ValidHeader(name); err != nil {
			return p.fail(at, err, "%v", err)
		}
		if _, twice := seen[name]; twice {
			return p.fail(at, ErrDuplicate, "the header is there twice")
		}
		seen[name] = struct{}{}
		if err := d.count(p, 1); err != nil {
			return err
		}
		p.space()
		value, err := p.text()
		list = append(list, Header{name, value})
		return err
	})
	return list, err
}

// members reads an object. It calls one at the value of each member, and one reads the
// value. at is the position of the name.
func (d *jsonReader) members(p *scanner, one func(at int, name string) error) error {
	return p.object(func(at int, name string) error {
		p.enter(name)
		if err := p.expect(':'); err != nil {
			return err
		}
		p.space()
		return one(at, name)
	})
}
