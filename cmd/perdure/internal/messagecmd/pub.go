package messagecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/message/portable"
)

// pubWaiting limits the messages whose outcome is awaited. The publisher's own window limits batches
// and bytes.
const pubWaiting = 64 << 10

const wantedUsage = "fail at a message that no durable wants; otherwise the store drops it"

// PubResult is the output of `pub -o json`.
type PubResult struct {
	Endpoint   string     `json:"endpoint"`
	Endpoints  []string   `json:"endpoints,omitempty"` // in place of Endpoint, Store and the ids, if there are several
	Store      string     `json:"store"`
	Published  int        `json:"published"`
	Confirmed  int        `json:"confirmed"`
	Duplicates int        `json:"duplicates"`
	FirstID    message.ID `json:"first_id"`
	LastID     message.ID `json:"last_id"`
	Interested bool       `json:"interested"`
	Unwanted   int        `json:"unwanted,omitempty"`
	Confirms   bool       `json:"confirms"` // false: publisher_mode noconfirm
}

// PubCommand returns perdure pub.
func PubCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "pub ENDPOINT [BODY...]",
		Short: "Publish messages",
		Long: "Publishes a message for each BODY or, without any or with -, for each line of standard input, and\n" +
			"waits until all are confirmed. Line ends and byte order marks are not published, and UTF-16\n" +
			"becomes UTF-8. --from-file publishes a whole file as one message.\n\n" +
			"With --jsonl each line of FILE, or of standard input for -, is a JSON object whose members\n" +
			"become typed fields: a string stays a string, an integer is an int64, other numbers are\n" +
			"float64, null is no field, an object is a nested message, and an array of one kind is an\n" +
			"array. The first line that cannot be read, or that is refused, ends the command. The error\n" +
			"names the line. Without --jsonl, a line of any JSON becomes a body, which matchers do not see.\n\n" +
			"With --subject there is no ENDPOINT: each message goes to the endpoint that has its subject, or to\n" +
			"the one that --endpoint names. In the subject, {NAME} stands for the value of a field, which is a\n" +
			"string or an integer without dots. The value of {NAME...} may have dots.\n\n" +
			"If the command stops early, it lists the lines that are confirmed, the lines that may or may\n" +
			"not be stored, and the command to continue. Within one run each message is stored once. A\n" +
			"second run does not know what the first one stored, unless both have the same --publish-key.\n" +
			"The whole input is then one batch of at most 1 MiB, which is stored once, however often the\n" +
			"command is repeated within 10 minutes. Other messages under the same key are refused.\n\n" +
			"If a store did not answer, the command to continue has --after. It then fails if that store has\n" +
			"lost confirmed lines meanwhile, as by a promotion.\n\n" +
			"With --ttl nobody gets a message that was not delivered in time. With --at or --delay a\n" +
			"message waits in the store, and later messages overtake it.\n\n" +
			"--timeout also limits how long a message is retried while no leader accepts it.",
		Example: "  perdure pub default hi\n" +
			"  perdure pub default one two three --header source=shell\n" +
			"  seq 100 | perdure pub default\n" +
			"  perdure pub default 'call back' --delay 30m --ttl 2h\n" +
			"  perdure pub default 'one pizza' --publish-key order-17\n" +
			"  perdure pub flights --jsonl flights.jsonl -o json\n" +
			"  perdure pub --subject orders.eu.new 'one pizza'\n" +
			"  perdure pub --subject 'flights.{origin}.{destination}' --jsonl flights.jsonl",
		Args: cobra.ArbitraryArgs, // --subject, which decides about them, may come from the environment
	}
	conn := cli.ConnectionFlags(cmd)
	output := cli.OutputFlag(cmd)
	jsonl := cmd.Flags().String("jsonl", "", "publish the JSON objects of a file, one a line; - is standard input")
	file := valueFlag(cmd, "BODY")
	headers := cmd.Flags().StringArray("header", nil, "header NAME=VALUE of every message; may be repeated")
	fields := cmd.Flags().StringArray("field", nil, "field NAME=TEXT of every message, or with a type, as in delay:int64=12; may be repeated")
	publishKey := cmd.Flags().String("publish-key", "", "idempotency key: a repeat of the command within 10 minutes stores nothing")
	subject := cmd.Flags().String("subject", "", subjectUsage)
	endpoint := cmd.Flags().String("endpoint", "", "with --subject: publish to this endpoint, whatever subjects it has")
	after := cmd.Flags().StringArray("after", nil, "fail if the store has lost this message of an earlier run, which prints the value; may be repeated")
	cli.Choices(cmd, "after") // only an earlier run knows the value
	wanted := cmd.Flags().Bool("must-be-wanted", false, wantedUsage)
	timing := timingFlags(cmd)
	return conn.Run(func(cmd *cobra.Command, args []string) error {
		to, bodies, err := pubArguments(p, cmd, args, *endpoint)
		if err != nil {
			return err
		}
		to.wanted = *wanted
		if to.after, err = parseMarks(cmd, *after); err != nil {
			return err
		}
		template, err := subjectTemplate(cmd, *subject)
		if err != nil {
			return err
		}
		if n := len(*publishKey); cmd.Flags().Changed("publish-key") && (n == 0 || n > client.MaxPublishKeyLen) {
			return cli.Usagef(cmd, "--publish-key has %d bytes; give 1 to %d, or omit the flag", n, client.MaxPublishKeyLen)
		}
		if bodies, err = pubBodies(p, cmd, bodies, *jsonl, *file); err != nil {
			return err
		}
		list, err := parseHeaders(cmd, *headers)
		if err != nil {
			return err
		}
		typed, err := parseFields(cmd, *fields)
		if err != nil {
			return err
		}
		common, err := timing()
		if err != nil {
			return err
		}
		in, err := pubSource(p, bodies, *jsonl)
		if err != nil {
			return err
		}
		defer in.close()
		in.timing, in.fields, in.publishKey, in.subject = common, typed, *publishKey, template
		in.verbatim = *file != ""
		in.headers, in.flags = list, sameFlags(cmd, "jsonl", "after", "publish-key")
		return pub(cmd.Context(), p, conn, to, in, *output)
	})
}

func parseHeaders(cmd *cobra.Command, given []string) ([]message.Header, error) {
	var list []message.Header
	for _, h := range given {
		name, value, ok := strings.Cut(h, "=")
		if !ok {
			return nil, cli.Usagef(cmd, "--header %q: want NAME=VALUE", h)
		}
		if err := message.ValidHeader(name); err != nil {
			return nil, cli.Usagef(cmd, "--header %q: %w", h, err)
		}
		if !utf8.ValidString(value) {
			return nil, cli.Usagef(cmd, "--header %q: the value is not UTF-8", h)
		}
		if slices.ContainsFunc(list, func(o message.Header) bool { return o.Name == name }) {
			return nil, cli.Usagef(cmd, "--header %q: header %q was given before", h, name)
		}
		list = append(list, message.Header{Name: name, Value: value})
	}
	return list, nil
}

func parseFields(cmd *cobra.Command, given []string) ([]message.Field, error) {
	var list []message.Field
	for _, text := range given {
		name, value, ok := strings.Cut(text, "=")
		if !ok {
			return nil, cli.Usagef(cmd, "--field %q: want NAME=VALUE", text)
		}
		f, err := portable.ParseField(name, value)
		if err != nil {
			return nil, cli.Usagef(cmd, "--field %q: %w", text, err)
		}
		if slices.ContainsFunc(list, func(o message.Field) bool { return o.Name == f.Name }) {
			return nil, cli.Usagef(cmd, "--field %q: field %q was given before", text, f.Name)
		}
		list = append(list, f)
	}
	return list, nil
}

// pub publishes all messages of the input and prints the result.
func pub(ctx context.Context, p *cli.Program, conn *cli.Connection, to *pubTarget, in *pubInput, output cli.Format) error {
	lost := watchLosses(conn)
	c, err := conn.Open(ctx, "pub")
	if err != nil {
		return err
	}
	defer closeAtOnceAfter(ctx, c)
	if err := to.open(ctx, c, in.subject); err != nil {
		return err
	}
	if err := to.checkMarks(ctx); err != nil {
		return err
	}
	var t *tally
	if in.publishKey != "" {
		t, err = pubOnce(ctx, to, in, conn.Timeout)
	} else {
		t, err = pubEach(ctx, p, to, in, conn.Timeout)
	}
	closeAtOnceAfter(ctx, c)
	if err := lost.explain(err); err != nil {
		return err
	}
	if in.odd != "" && output != cli.FormatJSON {
		fmt.Fprintln(p.Stderr, "perdure: "+in.odd)
	}
	if in.publishKey != "" && t.duplicates > 0 && output != cli.FormatJSON {
		fmt.Fprintln(p.Stderr, "perdure: the store knows this publish key, so it stored nothing again; the ids are those of the first time")
	}
	return printPublished(p, to.result(t), output)
}

// pubEach publishes the messages as it reads them. After a failure, its error says how far it came.
func pubEach(ctx context.Context, p *cli.Program, to *pubTarget, in *pubInput, timeout time.Duration) (_ *tally, err error) {
	var meter *cli.Meter
	if in.lines != p.Stdin || !p.Interactive() { // a meter would overwrite what the user types
		meter = p.Meter(cli.Step{What: "publishing", Noun: "line"})
	}
	defer meter.End()
	if in.lines == nil {
		meter.Update(func(s *cli.Step) { s.Total, s.Noun = uint64(len(in.bodies)), "message" })
	}
	defer countLines(ctx, in.lines, meter)()
	publishing, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	way := make(chan sent, pubWaiting)
	counted := make(chan *tally, 1)
	go func() { counted <- awaitOutcomes(ctx, way, timeout, stop, meter) }()
	stopped := in.each(publishing, func(line int, m *message.Message) error {
		pub, err := to.publisherOf(publishing, m)
		if err != nil {
			return err
		}
		f := pub.PublishAsync(publishing, m)
		if err := f.Refused(); err != nil {
			return err
		}
		way <- sent{f, line, pub}
		return nil
	})
	close(way)
	t := <-counted
	switch err = t.err; {
	case err == nil:
		err = stopped
	case errors.Is(stopped, err):
	default:
		err = errors.Join(err, stopped)
	}
	if err != nil {
		in.flags += to.afterFlags(ctx, t, err)
		g := in.progress(to.argument, t)
		g.LastID = to.result(t).LastID
		return nil, &cli.PartialError{Err: err, Progress: g}
	}
	return t, nil
}

// printPublished prints the result of a successful run.
func printPublished(p *cli.Program, r PubResult, output cli.Format) error {
	endpoint := cmp.Or(r.Endpoint, strings.Join(r.Endpoints, ", "), "no endpoint")
	switch {
	case output == cli.FormatJSON:
		return p.WriteJSON(p.Stdout, r)
	case !r.Confirms:
		_, err := fmt.Fprintf(p.Stdout, "handed %s to %s, which confirms nothing (publisher_mode: noconfirm)\n", cli.CountOf(r.Published, "message"), usertext.Shown(endpoint))
		return err
	}
	_, err := fmt.Fprintf(p.Stdout, "published %s to %s, confirmed %s%s\n", cli.Grouped(r.Published), usertext.Shown(endpoint), cli.Grouped(r.Confirmed), idRange(r))
	if r.Published > 0 && !r.Interested {
		fmt.Fprintln(p.Stderr, "perdure: no durable wants the messages, so none was stored; subscribe first, as with: perdure sub "+cli.ShellQuote(cmp.Or(r.Endpoint, "ENDPOINT"))+" --durable NAME")
	}
	warnOfUnwanted(p, r)
	return err
}

// warnOfUnwanted says that the store has dropped a part of the messages.
func warnOfUnwanted(p *cli.Program, r PubResult) {
	if r.Interested && r.Unwanted > 0 {
		fmt.Fprintf(p.Stderr, "perdure: warning: no durable wants %s of the messages, so only the others were stored; "+
			"--must-be-wanted makes that an error\n", cli.Grouped(r.Unwanted))
	}
}

func idRange(r PubResult) string {
	if r.FirstID == 0 {
		return ""
	}
	return fmt.Sprintf(", store %s, ids %v to %v", usertext.Shown(r.Store), r.FirstID, r.LastID)
}
