package messagecmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/perdure/perdure/client/importer"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/message/portable"
)

const (
	// checkTimeout limits how long a dry run looks for servers, because it can do without them.
	checkTimeout = time.Second
	// shownMessage limits the bytes of the first message in the text output.
	shownMessage = 2000
)

// ImportCheck is the output of `store import --dry-run -o json`.
type ImportCheck struct {
	Valid        bool              `json:"valid"`
	Messages     int               `json:"messages"`
	Columns      []portable.Column `json:"columns"`
	First        json.RawMessage   `json:"first"`
	StoreChecked bool              `json:"store_checked"`
}

// check reads the whole input and publishes nothing. If no server answers, it does not check the
// store.
func (r *importing) check(ctx context.Context) error {
	in, err := r.open()
	if err != nil {
		return err
	}
	defer func() { _ = in.Close() }() // it was only read
	target, err := r.lookForTarget(ctx)
	if err != nil {
		return err
	}
	meter := r.p.Meter(cli.Step{What: "checking " + r.file})
	found, err := in.Check(ctx, target)
	meter.End()
	r.warn(in, err)
	if err != nil {
		return err
	}
	result := ImportCheck{
		Valid: true, Messages: found.Messages, Columns: append([]portable.Column{}, found.Columns...),
		First: json.RawMessage("null"), StoreChecked: target != nil,
	}
	if found.First != nil {
		result.First = append(found.First.AppendMembers([]byte("{")), '}')
	}
	if r.output == cli.FormatJSON {
		return r.p.WriteJSON(r.p.Stdout, result)
	}
	file := r.file
	if file == "-" {
		file = "stdin"
	}
	return result.print(r.p, file, r.store)
}

// lookForTarget returns the store into which an import would publish, or nil if no server answers
// soon.
func (r *importing) lookForTarget(ctx context.Context) (*importer.Target, error) {
	brief := r.conn.Brief(checkTimeout)
	ctx, cancel := context.WithTimeout(ctx, brief.Timeout)
	defer cancel()
	c, err := brief.Open(ctx, "store import")
	if err != nil {
		return nil, nil
	}
	defer closeAtOnceAfter(ctx, c)
	target, err := importer.Find(ctx, c, r.cluster, r.store)
	if missing := new(importer.Error); errors.As(err, &missing) {
		return nil, err
	}
	if target != nil {
		_ = target.ReadLimits(ctx, c) // the check also works without a leader
	}
	return target, nil
}

func (c *ImportCheck) print(p *cli.Program, file, store string) error {
	var b strings.Builder
	fmt.Fprintf(&b, "%s: valid: %s\n", usertext.Shown(file), cli.CountOf(c.Messages, "message"))
	for i, column := range c.Columns {
		b.WriteString(map[bool]string{true: "  columns: ", false: ", "}[i == 0])
		b.WriteString(strings.TrimSuffix(usertext.Shown(column.Name)+" "+column.Kind, " "))
	}
	if len(c.Columns) > 0 {
		b.WriteByte('\n')
	}
	if c.Messages > 0 {
		first := string(c.First)
		if len(first) > shownMessage {
			first = strings.ToValidUTF8(first[:shownMessage], "") + " ..."
		}
		fmt.Fprintf(&b, "  first message: %s\n", usertext.Shown(first))
	}
	if !c.StoreChecked {
		fmt.Fprintf(&b, "  no server answered: store %s and its limits were not checked\n", usertext.Shown(store))
	}
	_, err := fmt.Fprint(p.Stdout, b.String())
	return err
}
