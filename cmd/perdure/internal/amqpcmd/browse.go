package amqpcmd

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/gateway/amqp/amqptool"
	"github.com/perdure/perdure/gateway/amqp/amqpview"
	"github.com/perdure/perdure/internal/amqp/deadletter"
	"github.com/perdure/perdure/internal/amqp/queuename"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/message"
)

const searchUsage = "only messages with this text in their body, exchange, routing key, properties or headers, in upper or lower case"

// QueuedView is a message in the output of browse.
type QueuedView struct {
	ID    uint64             `json:"id"`
	Stamp time.Time          `json:"stamp"`
	Count int                `json:"count"` // of its deliveries
	AMQP  *amqpview.Envelope `json:"amqp,omitempty"`
	Body  *string            `json:"body"` // nil if it is not UTF-8
	Bytes []byte             `json:"body_base64,omitempty"`

	DelayedBy string    `json:"delayed_by,omitempty"` // the exchange in which it waits
	DueAt     time.Time `json:"due_at,omitzero"`
}

func browseCommand(p *cli.Program) *cobra.Command {
	var vhost string
	cmd := &cobra.Command{
		Use:   "browse QUEUE",
		Short: "Print or search the messages of a queue, without taking them",
		Long: "Prints the ready and the unacknowledged messages of a queue, the oldest first, with their properties and\n" +
			"headers. A dead letter also shows where and why it died. Nothing changes, and no delivery is counted.\n" +
			"With --waiting, it groups the dead letters by source and target. The group with the oldest one comes first.\n\n" +
			"With -o json it prints JSON Lines. It needs read-realm, and browse on the endpoint of the virtual host.",
		Example: "  perdure amqp browse parked --count 5\n  perdure amqp browse celery --search 4f6c1e0a -o json",
		Args:    cli.OneArg("QUEUE"), ValidArgsFunction: queueNames(p, &vhost),
	}
	chooseVHost(p, cmd, &vhost, oneVHost)
	conn, output, f := cli.ConnectionFlags(cmd), cli.OutputFlag(cmd), cmd.Flags()
	search := f.String("search", "", searchUsage)
	count := f.Uint64("count", 0, "end after this many messages; 0 is never")
	from := f.String("from-id", "", "leave out the messages before this id")
	free := f.Bool("free", false, "leave out the messages that consumers hold")
	waiting := f.Bool("waiting", false, "read the dead letters that wait for room in the queue, or that have died in it and cannot move")
	return conn.RunWork(func(ctx context.Context, c *client.Client, args []string) error {
		endpoint, durable, err := amqptool.FindQueue(ctx, c, vhost, args[0])
		if err != nil {
			return err
		}
		buffers, letters, err := buffersOf(ctx, c, endpoint, args[0], durable)
		if err != nil {
			return err
		}
		durables := []string{durable}
		if *waiting {
			durables = buffers
		} else if letters > 0 && *output != cli.FormatJSON {
			defer fmt.Fprintf(p.Stderr, "perdure: the queue also has %s; add --waiting to read them\n", cli.CountOf(letters, "waiting dead letter"))
		}
		var options []client.BrowseOption
		if *free {
			options = append(options, client.Free())
		}
		if *from != "" {
			id, err := parseID(cmd, "from-id", *from)
			if err != nil {
				return err
			}
			options = append(options, client.FromID(id))
		}
		out, text := bufio.NewWriter(p.Stdout), bytes.ToLower([]byte(*search))
		var read, found uint64
		for _, durable := range durables {
			for stored, err := range c.Browse(ctx, endpoint, append(options, client.OfDurable(durable))...) {
				var m message.Message
				if err == nil {
					m, err = stored.Message()
				}
				read++
				if err == nil && amqpview.Contains(&m, text) {
					found++
					err = printQueued(out, *output, stored, &m)
				}
				if err != nil || found > 0 && found == *count {
					return errors.Join(out.Flush(), err)
				}
			}
		}
		if found == 0 && *output != cli.FormatJSON {
			fmt.Fprintf(p.Stderr, "perdure: found nothing among %s of queue %s\n", cli.CountOf(read, "message"), cli.Cell(args[0]))
		}
		return out.Flush()
	})
}

// buffersOf returns the durables with the dead letters that wait for a queue or have died in it, and the number of these letters.
func buffersOf(ctx context.Context, c *client.Client, store, queue, durable string) (buffers []string, letters uint64, _ error) {
	id := queuename.IDOf(durable)
	oldest := map[string]message.ID{}
	for d, err := range c.Admin().Durables(ctx, store, deadletter.Prefix) {
		if err != nil {
			return nil, 0, err
		}
		if t, ok := deadletter.Parse(d.Name); ok && d.Pending > 0 && (t.FromID == id || t.ToID == id || t.Names(queue)) {
			buffers = append(buffers, d.Name)
			oldest[d.Name] = d.FirstID
			letters += d.Pending
		}
	}
	slices.SortStableFunc(buffers, func(a, b string) int { return cmp.Compare(oldest[a], oldest[b]) })
	return buffers, letters, nil
}

// parseID reads an id as text or JSON shows it.
func parseID(cmd *cobra.Command, flag, text string) (message.ID, error) {
	text = strings.TrimSpace(text)
	if id, err := message.ParseID(text); err == nil && id != 0 {
		return id, nil
	}
	if n, err := strconv.ParseUint(text, 10, 64); err == nil && n != 0 {
		return message.ID(n), nil
	}
	return 0, cli.Usagef(cmd, "--%s: %q is not an id, as perdure amqp browse prints it", flag, text)
}

func printQueued(w io.Writer, output cli.Format, stored client.Stored, m *message.Message) error {
	v := QueuedView{ID: uint64(stored.ID()), Stamp: stored.Stamp().UTC(), Count: stored.DeliveryCount(), AMQP: amqpview.Decode(m), Bytes: m.Body}
	v.DelayedBy, v.DueAt = delayOf(stored, m)
	if output == cli.FormatJSON {
		if utf8.Valid(m.Body) {
			v.Body, v.Bytes = new(string(m.Body)), nil
		}
		return cli.WriteJSONLine(w, v)
	}
	var b strings.Builder
	line := func(label, format string, args ...any) {
		fmt.Fprintf(&b, "%-11s %s\n", label, usertext.Shown(fmt.Sprintf(format, args...)))
	}
	line("message", "%v of %s", stored.ID(), v.Stamp.Format(time.RFC3339))
	if !v.DueAt.IsZero() {
		line("delayed", "by exchange %s until %s", nameText(v.DelayedBy), v.DueAt.Format(time.RFC3339))
	} else if v.DelayedBy != "" {
		line("delayed", "by exchange %s; it is due, and waits for a route or for room", nameText(v.DelayedBy))
	}
	if v.Count > 0 {
		line("deliveries", "%d", v.Count)
	}
	if e := v.AMQP; e == nil { // a program of another gateway has published it
		line("fields", "%s", m.AppendJSON(nil))
	} else {
		line("exchange", "%s with routing key %s", nameText(e.Exchange), nameText(e.RoutingKey))
		for _, d := range e.Deaths {
			line("died", "in queue %s: %s, %s, first at %s", d.Queue, d.Reason, cli.CountOf(int(d.Count), "time"), d.Time)
		}
		for _, name := range slices.Sorted(maps.Keys(e.Properties)) {
			line("property", "%s: %v", name, e.Properties[name])
		}
		var headers map[string]json.RawMessage
		if err := json.Unmarshal(e.Headers, &headers); err != nil {
			return err
		}
		for _, name := range slices.Sorted(maps.Keys(headers)) {
			told := name == "x-death" || strings.HasPrefix(name, "x-first-death-") || strings.HasPrefix(name, "x-last-death-")
			if !told || len(e.Deaths) == 0 {
				line("header", "%s: %s", name, headers[name])
			}
		}
	}
	line("body", "%s", m.Body)
	_, err := io.WriteString(w, b.String()+"\n")
	return err
}
