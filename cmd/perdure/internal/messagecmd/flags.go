package messagecmd

import (
	"context"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/message"
)

// namesOf accepts the arguments of a command, such as STORE and DURABLE.
func namesOf(what ...string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		many := strings.HasSuffix(what[len(what)-1], "...")
		switch {
		case len(args) == len(what) || many && len(args) > len(what):
			return nil
		case len(args) == len(what)+1 && what[0] == "STORE":
			return cli.Usagef(cmd, "give %s without the cluster: stores of a realm have different names", strings.Join(what, " and "))
		}
		return cli.Usagef(cmd, "give %s; you gave %s", strings.Join(what, " and "), cli.CountOf(len(args), "argument"))
	}
}

// notEmpty refuses an empty value of flags that restrict what a command changes. Otherwise an unset
// variable of a script would lift the restriction.
func notEmpty(cmd *cobra.Command, flags ...string) error {
	for _, name := range flags {
		if f := cmd.Flags().Lookup(name); f != nil && f.Changed && f.Value.String() == "" {
			return cli.Usagef(cmd, "--%s is empty; give a value, or omit the flag", name)
		}
	}
	return nil
}

// typeFlag declares --type, which has the name of the key in the definition.
func typeFlag(cmd *cobra.Command, kind *string, value, usage string) {
	cmd.Flags().StringVar(kind, "type", value, usage)
	cli.Alias(cmd, "type", "kind")
	cli.Choices(cmd, "type", "standard", "shared", "last-value", "map")
}

// startFlags say with which message a durable begins.
type startFlags struct {
	id, since string
	earliest  bool
}

// newStartFlags declares the flags. begins is the beginning of their descriptions.
func newStartFlags(cmd *cobra.Command, begins string) *startFlags {
	f := &startFlags{}
	cmd.Flags().StringVar(&f.id, "from-id", "", begins+" the message of this id")
	cmd.Flags().StringVar(&f.since, "from-time", "", begins+" the first message of this time, or of this age")
	cmd.Flags().BoolVar(&f.earliest, "earliest", false, begins+" the first message that the store retains")
	return f
}

// parse returns the start, or none if no flag is given.
func (f *startFlags) parse(cmd *cobra.Command) ([]client.StartOption, error) {
	starts, err := startsOf(cmd, f.id, f.since, time.Now())
	if f.earliest {
		starts = append(starts, client.FromEarliest())
	}
	if err == nil && len(starts) > 1 {
		err = needsOneStart(cmd)
	}
	return starts, err
}

// onward returns the words that follow "no message" for this start.
func (f *startFlags) onward() string {
	switch {
	case f.since != "":
		return " from that time on"
	case f.id != "":
		return " from that id on"
	}
	return ""
}

func needsOneStart(cmd *cobra.Command) error {
	return cli.Usagef(cmd, "say where to begin, with one of --earliest, --from-time and --from-id")
}

// durableKinds has the values of --type.
var durableKinds = map[string]client.Kind{"standard": client.KindStandard, "shared": client.KindShared, "last-value": client.KindLastValue, "map": client.KindMap}

// checkMatch returns an error if the value of --match is neither empty nor a matcher.
func checkMatch(cmd *cobra.Command, text string) error {
	if text == "" {
		return nil
	}
	if _, err := message.ParseMatcher(text); err != nil {
		return cli.Usagef(cmd, "--match: %w", err)
	}
	return nil
}

// subjectsFlag declares the flag --subject of a command that selects messages.
func subjectsFlag(cmd *cobra.Command, patterns *[]string) {
	cmd.Flags().StringArrayVar(patterns, "subject", nil, "only subjects that match a pattern, such as 'orders.*.new' or 'orders.>'; may be repeated")
}

// chosenEndpoint returns the argument of a command, or else the endpoint of the subjects.
func chosenEndpoint(ctx context.Context, c *client.Client, args, subjects []string) (string, error) {
	if len(args) > 0 {
		return args[0], nil
	}
	return c.EndpointOf(ctx, subjects...)
}

// matcherOf checks the values of --match and --subject, and returns the matcher that demands both.
func matcherOf(cmd *cobra.Command, match string, subjects []string) (string, error) {
	if err := checkMatch(cmd, match); err != nil || len(subjects) == 0 {
		return match, err
	}
	joined, err := message.JoinSubjects(match, subjects...)
	if err != nil {
		return "", cli.Usagef(cmd, "--subject: %w", err)
	}
	return joined, nil
}

// calling completes a command that asks servers and prints a result.
func calling(cmd *cobra.Command, do func(ctx context.Context, a *admin.Client, args []string, output cli.Format) error) *cobra.Command {
	conn := cli.ConnectionFlags(cmd)
	output := cli.OutputFlag(cmd)
	return conn.RunWork(func(ctx context.Context, c *client.Client, args []string) error {
		return do(ctx, admin.New(c), args, *output)
	})
}
