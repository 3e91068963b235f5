package messagecmd

import (
	"context"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/message/portable"
)

// subjectUsage describes the flag --subject of the commands that publish.
const subjectUsage = "subject of every message; {NAME} stands for the value of a field, as in flights.{origin}.{destination}"

// subjectTemplate returns the value of --subject, or nil if the flag is not given.
func subjectTemplate(cmd *cobra.Command, text string) (*portable.SubjectTemplate, error) {
	if !cmd.Flags().Changed("subject") {
		return nil, nil
	}
	t, err := portable.ParseSubjectTemplate(text)
	if err != nil {
		return nil, cli.Usagef(cmd, "--subject: %w", err)
	}
	return t, nil
}

// pubTarget says where the messages of perdure pub go, and has a publisher for each endpoint.
type pubTarget struct {
	argument string // ENDPOINT; empty with --subject
	endpoint string // of all messages; empty: that of each subject
	doubtful string // the first BODY, if the user may have meant it as ENDPOINT
	after    []pubMark
	wanted   bool // --must-be-wanted

	c          *client.Client
	publishers map[string]*client.Publisher
}

// pubArguments separates the endpoint from the bodies. endpoint is the value of --endpoint.
func pubArguments(p *cli.Program, cmd *cobra.Command, args []string, endpoint string) (_ *pubTarget, bodies []string, err error) {
	f := cmd.Flags()
	_, fromVariable := f.Lookup("endpoint").Annotations[cli.FromVariable]
	switch bySubject := f.Changed("subject"); {
	case !bySubject && f.Changed("endpoint") && !fromVariable:
		return nil, nil, cli.Usagef(cmd, "--endpoint goes with --subject; without that, the first argument is the ENDPOINT")
	case !bySubject && len(args) == 0:
		return nil, nil, cli.Usagef(cmd, "no ENDPOINT given")
	case !bySubject && args[0] == "":
		return nil, nil, cli.Failuref("INVALID_NAME", "the name of the endpoint is empty")
	case !bySubject:
		return &pubTarget{argument: args[0], endpoint: args[0]}, args[1:], nil
	case len(args) > 0 && f.Changed("jsonl"):
		return nil, nil, cli.Usagef(cmd, "with --subject, %q would be a BODY beside --jsonl; omit it, or write --endpoint %s%s", args[0], cli.ShellQuote(args[0]), p.VariableHint(cmd, "subject"))
	}
	t := &pubTarget{endpoint: endpoint}
	if len(args) > 0 && cmd.ArgsLenAtDash() != 0 {
		t.doubtful = args[0]
	}
	return t, args, notEmpty(cmd, "endpoint")
}

// open opens the publisher at once if the messages cannot differ in their endpoint.
func (t *pubTarget) open(ctx context.Context, c *client.Client, subject *portable.SubjectTemplate) error {
	t.c, t.publishers = c, map[string]*client.Publisher{}
	m := new(message.Message)
	if t.endpoint == "" {
		fixed, ok := subject.Fixed()
		if !ok {
			return nil
		}
		m.SetSubject(fixed)
	}
	_, err := t.publisherOf(ctx, m)
	return err
}

// publisherOf returns the publisher for a message.
func (t *pubTarget) publisherOf(ctx context.Context, m *message.Message) (_ *client.Publisher, err error) {
	endpoint := t.endpoint
	if endpoint == "" {
		if endpoint, err = t.c.EndpointOf(ctx, m.Subject()); err != nil {
			return nil, err
		}
	}
	if pub := t.publishers[endpoint]; pub != nil {
		return pub, nil
	}
	var options []client.PublisherOption
	if t.wanted {
		options = append(options, client.MustBeWanted())
	}
	if t.endpoint == "" {
		if endpoint == t.doubtful {
			return nil, cli.Failuref("INVALID_ARGUMENT", "with --subject every argument is a BODY, and %q is the name of the endpoint; omit it, or write -- before the bodies", endpoint)
		}
		options = append(options, client.BySubject())
	}
	pub, err := t.c.Publisher(ctx, endpoint, options...)
	if err == nil {
		t.publishers[endpoint] = pub
	}
	return pub, err
}

// result describes a run. Stores and ids mean nothing if it has used several endpoints.
func (t *pubTarget) result(counted *tally) PubResult {
	names := slices.Sorted(maps.Keys(t.publishers))
	if len(names) == 1 {
		return counted.result(names[0])
	}
	r := counted.result("")
	r.Endpoints, r.Store, r.FirstID, r.LastID = names, "", 0, 0
	return r
}
