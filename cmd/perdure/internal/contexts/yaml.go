package contexts

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/goccy/go-yaml"
	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/lexer"
	"github.com/goccy/go-yaml/parser"
	"github.com/goccy/go-yaml/token"

	"github.com/perdure/perdure/internal/usertext"
)

// parse reads the text of a file. Its errors begin with the number of a line. They do not quote
// the line, because a user may have put a secret there.
func parse(text []byte) (*File, error) {
	tree, err := parser.ParseBytes(text, 0)
	if wrong, ok := errors.AsType[yaml.Error](err); ok && wrong.GetToken() != nil {
		return nil, fmt.Errorf("%d: this is not YAML: %s", wrong.GetToken().Position.Line, wrong.GetMessage())
	} else if err != nil {
		return nil, errors.New("1: this is not YAML")
	}
	f := &File{text: text}
	for _, document := range tree.Docs {
		if err := eachKey(document.Body, f.read); err != nil {
			return nil, err
		}
	}
	return f, nil
}

// read takes a key of the top level.
func (f *File) read(key string, at, value ast.Node) (err error) {
	switch key {
	case "current":
		if f.Current, err = scalar(value); f.Current == None {
			f.Current = ""
		}
	case "previous":
		f.Previous, err = scalar(value)
	case "selected_at":
		text, _ := scalar(value)
		f.SelectedAt, _ = time.Parse(time.RFC3339, text) // an unknown time is the safe case
	case "contexts":
		err = eachKey(value, f.readContext)
	default:
		err = unknownKey(at, key, []string{"current", "selected_at", "previous", "contexts"})
	}
	return err
}

func (f *File) readContext(name string, at, settings ast.Node) error {
	if err := ValidateName(name); err != nil {
		return errorAt(at, "%w", err)
	}
	if slices.Contains(f.Names(), name) {
		return errorAt(at, "context %s is defined twice", name)
	}
	c := Context{Name: name, Values: map[string]string{}}
	err := eachKey(settings, func(key string, at, value ast.Node) error {
		key = strings.ReplaceAll(key, "-", "_")
		if key == "password" || key == "token" {
			return errorAt(at, "a context holds no secrets; put the %[1]s into a file, and give its path as %[1]s_file", key)
		}
		if !slices.Contains(Keys, key) {
			return unknownKey(at, key, Keys)
		}
		values := []ast.Node{value}
		if list, ok := value.(*ast.SequenceNode); ok && key == "connect" {
			values = list.Values
		}
		texts := make([]string, len(values))
		for i, v := range values {
			var err error
			if texts[i], err = scalar(v); err != nil {
				return err
			}
		}
		if text := strings.Join(texts, ","); text != "" {
			c.Values[key] = text
		}
		return nil
	})
	if err != nil {
		return err
	}
	if err := c.Validate(); err != nil {
		return errorAt(at, "context %s: %w", name, err)
	}
	f.Contexts = append(f.Contexts, c)
	return nil
}

// eachKey calls do for the keys of a mapping, which may be empty.
func eachKey(n ast.Node, do func(key string, at, value ast.Node) error) error {
	switch n := n.(type) {
	case nil, *ast.NullNode, *ast.CommentGroupNode:
		return nil
	case *ast.MappingNode:
		for _, pair := range n.Values {
			key, err := scalar(pair.Key)
			if err == nil {
				err = do(key, pair.Key, pair.Value)
			}
			if err != nil {
				return err
			}
		}
		return nil
	}
	return errorAt(n, "want lines of the form KEY: VALUE")
}

// scalar returns a value as the user wrote it, so that a user named 007 keeps the zeros.
func scalar(n ast.Node) (string, error) {
	switch n := n.(type) {
	case nil, *ast.NullNode:
		return "", nil
	case *ast.LiteralNode:
		return strings.TrimSpace(n.Value.Value), nil
	case *ast.StringNode, *ast.IntegerNode, *ast.FloatNode, *ast.BoolNode:
		return n.GetToken().Value, nil
	}
	return "", errorAt(n, "want a single value; put it in quotes if it has special characters")
}

func unknownKey(at ast.Node, key string, known []string) error {
	if near := usertext.Nearest(key, known); near != "" {
		return errorAt(at, "unknown key %q; did you mean %s?", key, near)
	}
	return errorAt(at, "unknown key %q; there are: %s", key, strings.Join(known, ", "))
}

func errorAt(n ast.Node, format string, args ...any) error {
	return fmt.Errorf("%d: %w", n.GetToken().Position.Line, fmt.Errorf(format, args...))
}

// format returns the text of the file. It keeps all comments.
func (f *File) format() ([]byte, error) {
	comments := yaml.CommentMap{}
	if bytes.Contains(f.text, []byte("#")) {
		var ignored any
		_ = yaml.UnmarshalWithOptions(f.text, &ignored, yaml.CommentToMap(comments)) // parse has accepted the text
	}
	for _, options := range [][]yaml.EncodeOption{{yaml.WithComment(comments)}, nil} {
		text, err := yaml.MarshalWithOptions(f.tree(), options...)
		if err != nil {
			continue
		}
		text = append(text, missingComments(f.text, text)...)
		if again, err := parse(text); err == nil && f.equal(again) {
			return text, nil
		}
	}
	return nil, errors.New("a value has characters that the file cannot hold")
}

// missingComments returns the comments of before that after lacks, each on a line. Their keys are gone, or
// are written in another way.
func missingComments(before, after []byte) (lines []byte) {
	kept := map[string]int{}
	for _, t := range lexer.Tokenize(string(after)) {
		if t.Type == token.CommentType {
			kept[strings.TrimSpace(t.Value)]++
		}
	}
	for _, t := range lexer.Tokenize(string(before)) {
		if text := strings.TrimSpace(t.Value); t.Type == token.CommentType {
			if kept[text]--; kept[text] < 0 {
				lines = fmt.Appendf(lines, "#%s\n", strings.TrimRight(t.Value, "\r\n"))
			}
		}
	}
	return lines
}

func (f *File) tree() yaml.MapSlice {
	add := func(to yaml.MapSlice, key, value string) yaml.MapSlice {
		if value == "" {
			return to
		}
		return append(to, yaml.MapItem{Key: key, Value: value})
	}
	// The key current is always there, because comments at the top of the file belong to it.
	top := yaml.MapSlice{{Key: "current", Value: cmp.Or(f.Current, None)}}
	if !f.SelectedAt.IsZero() {
		top = add(top, "selected_at", f.SelectedAt.Format(time.RFC3339Nano))
	}
	top = add(top, "previous", f.Previous)
	var all yaml.MapSlice
	for _, c := range f.Contexts {
		var settings yaml.MapSlice
		for _, key := range Keys {
			settings = add(settings, key, c.Values[key])
		}
		all = append(all, yaml.MapItem{Key: c.Name, Value: settings})
	}
	if len(all) == 0 {
		return top
	}
	return append(top, yaml.MapItem{Key: "contexts", Value: all})
}

func (f *File) equal(o *File) bool {
	return f.Current == o.Current && f.Previous == o.Previous && slices.EqualFunc(f.Contexts, o.Contexts, func(a, b Context) bool {
		return a.Name == b.Name && maps.Equal(a.Values, b.Values)
	})
}
