package tablecmd

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/message"
)

func queryCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "query ADDRESS [MATCHER]",
		Short: "Print a snapshot of a table, and follow its changes",
		Long: "ADDRESS is a table server or a front end, or several with commas. Each line starts with begin, row, delete\n" +
			"or end. After a failure a new snapshot begins, which replaces all earlier rows. With -o json the command\n" +
			"prints JSON Lines.",
		Example: "  perdure table query 127.0.0.1:7500\n" +
			"  perdure table query 127.0.0.1:7510 '{\"destination\":\"LAS\"}' --once -o json",
		Args:              cli.ArgsBetween(1, 2, "ADDRESS, and at most one MATCHER in quotes"),
		ValidArgsFunction: cobra.NoFileCompletions,
	}
	once := cmd.Flags().Bool("once", false, "end after the first complete snapshot")
	timeout := cmd.Flags().Duration("timeout", cli.DefaultTimeout, "how long to look for a server that answers")
	var network dialing
	network.flags(cmd)
	output := cli.OutputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if *timeout <= 0 {
			return cli.Usagef(cmd, "--timeout %v: it must be positive", *timeout)
		}
		remote, err := network.remote(cmd, args[0], client.WithRetry(*timeout))
		if err != nil {
			return err
		}
		for e, err := range remote.Query(cmd.Context(), strings.Join(args[1:], "")) {
			if cmd.Context().Err() != nil && !*once {
				break // Ctrl-C is the usual end
			}
			if err == nil {
				err = printEvent(p.Stdout, e, *output)
			}
			if err != nil || *once && e.Kind == client.SnapshotEnd {
				return err
			}
		}
		return nil
	}
	return cmd
}

// EventView is a line in the output of `table query -o json`.
type EventView struct {
	Event    client.TableEventKind `json:"event"`
	Position *message.ID           `json:"position,omitempty"`
	Gaps     uint64                `json:"gaps,omitempty"`
	Key      string                `json:"key,omitempty"`
	ID       message.ID            `json:"id,omitempty"`
	Stamp    time.Time             `json:"stamp,omitzero"`
	Typed    json.RawMessage       `json:"typed,omitempty"`
	Fields   json.RawMessage       `json:"fields,omitempty"`
	Headers  json.RawMessage       `json:"headers,omitempty"`
	Body     *string               `json:"body,omitempty"`
	Bytes    []byte                `json:"body_base64,omitempty"`
}

func printEvent(w io.Writer, e client.TableEvent, output cli.Format) (err error) {
	var m message.Message
	if e.Kind == client.RowSet {
		if m, err = e.Row.Message(); err != nil {
			return fmt.Errorf("row %q: %w", e.Row.Key(), err)
		}
	}
	if output == cli.FormatJSON {
		return cli.WriteJSONLine(w, newEventView(e, &m))
	}
	_, err = fmt.Fprintf(w, "%-6s  %s\n", e.Kind, usertext.Shown(eventText(e, &m)))
	return err
}

func newEventView(e client.TableEvent, m *message.Message) EventView {
	v := EventView{Event: e.Kind, Gaps: e.Gaps, Key: e.Row.Key(), ID: e.Row.ID()}
	switch e.Kind {
	case client.SnapshotBegin, client.SnapshotEnd:
		v.Position = &e.Position
	case client.RowSet:
		v.Stamp, v.Typed, v.Fields, v.Headers = e.Row.Stamp().UTC(), m.AppendTypes(nil), m.AppendJSON(nil), message.AppendHeaders(nil, m.Headers)
		if utf8.Valid(m.Body) {
			v.Body = new(string(m.Body))
		} else {
			v.Bytes = m.Body
		}
	}
	return v
}

func eventText(e client.TableEvent, m *message.Message) string {
	if e.Kind == client.SnapshotBegin || e.Kind == client.SnapshotEnd {
		text := fmt.Sprintf("snapshot up to message %v", e.Position)
		if e.Gaps > 0 {
			text += fmt.Sprintf("; the table has %s, so rows may be missing or outdated", cli.CountOf(e.Gaps, "gap"))
		}
		return text
	}
	parts := []string{e.Row.Key(), e.Row.ID().String()}
	var headers []string
	for _, h := range m.Headers {
		headers = append(headers, h.Name+"="+h.Value)
	}
	if len(headers) > 0 {
		parts = append(parts, "["+strings.Join(headers, " ")+"]")
	}
	if len(m.Fields) > 0 {
		parts = append(parts, string(m.AppendJSON(nil)))
	}
	if len(m.Body) > 0 {
		parts = append(parts, string(m.Body))
	}
	return strings.Join(parts, "  ")
}
