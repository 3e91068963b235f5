package portable

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/perdure/perdure/message"
)

// SubjectTemplate makes the subject of a message from its fields, as flights.{origin}.{destination} does. The value of
// {NAME} is a string or an integer without dots, so that no value shifts the later parts. That of {NAME...} may have
// dots. {{ and }} stand for braces.
type SubjectTemplate struct {
	text   string
	pieces []subjectPiece
}

// subjectPiece is a fixed text, and then a field unless its name is empty.
type subjectPiece struct {
	text, field string
	dots        bool
}

// ParseSubjectTemplate reads a template. It refuses one that gives no valid subject.
func ParseSubjectTemplate(text string) (*SubjectTemplate, error) {
	t := &SubjectTemplate{text: text}
	var fixed strings.Builder
	var example string // the subject if each value is x
	for rest := text; rest != ""; {
		switch {
		case strings.HasPrefix(rest, "{{"), strings.HasPrefix(rest, "}}"):
			fixed.WriteByte(rest[0])
			rest = rest[2:]
		case rest[0] == '{', rest[0] == '}':
			inner, after, closed := strings.Cut(rest[1:], "}")
			name, dots := strings.CutSuffix(inner, "...")
			if rest[0] == '}' || !closed || name == "" || strings.Contains(name, "{") {
				return nil, fmt.Errorf("%.300q has a brace without a field; write {NAME} for a field, and {{ or }} for a brace", text)
			}
			t.pieces, rest = append(t.pieces, subjectPiece{fixed.String(), name, dots}), after
			example += fixed.String() + "x"
			fixed.Reset()
		default:
			fixed.WriteByte(rest[0])
			rest = rest[1:]
		}
	}
	t.pieces = append(t.pieces, subjectPiece{text: fixed.String()})
	if err := message.ValidSubject(example + fixed.String()); err != nil {
		return nil, err
	}
	return t, nil
}

// Fixed returns the subject if the template names no field.
func (t *SubjectTemplate) Fixed() (subject string, ok bool) {
	if len(t.pieces) > 1 {
		return "", false
	}
	return t.pieces[0].text, true
}

// Apply gives a message its subject, in place of one that it has. A nil template changes nothing.
func (t *SubjectTemplate) Apply(m *message.Message) error {
	if t == nil {
		return nil
	}
	subject := make([]byte, 0, message.MaxNameLen)
	for _, p := range t.pieces {
		if subject = append(subject, p.text...); p.field == "" {
			continue
		}
		v, found := m.Get(p.field)
		text, isText := v.AsString()
		switch n, isInt := v.AsInt(); {
		case !found:
			return fmt.Errorf("the subject %s needs the field %q, which the message does not have", t.text, p.field)
		case isInt:
			subject = strconv.AppendInt(subject, n, 10)
		case !isText:
			return fmt.Errorf("the subject %s needs a string or an integer in the field %q, which is of type %v", t.text, p.field, v.Kind())
		case !p.dots && strings.Contains(text, "."):
			return fmt.Errorf("the field %q is %.100q, whose dots would add parts to the subject %s; write {%s...} to allow that", p.field, text, t.text, p.field)
		default:
			subject = append(subject, text...)
		}
	}
	return message.ValidSubject(m.SetSubject(string(subject)).Subject())
}
