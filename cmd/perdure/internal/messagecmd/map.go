package messagecmd

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/message"
)

// MapCommand returns perdure map.
func MapCommand(p *cli.Program) *cobra.Command {
	cmd := p.Group(&cobra.Command{
		Use:   "map",
		Short: "Read and change the keys of a map",
		Long: "A map is a durable of the type map: it keeps the newest message of each key. The commands need an endpoint of\n" +
			"its store. They also read and change last-value durables.\n\n" +
			"Give the store the key \"maps: independent\", as perdure dev does. Without it, a put is a publish, which all\n" +
			"maps and other durables of the store get.",
		Example: "  perdure map put default seats 12A Ada 12B Bob\n" +
			"  perdure map get default seats 12A\n" +
			"  perdure map ls default seats --prefix 12",
	})
	cmd.AddCommand(mapListCommand(p), mapGetCommand(p), mapPutCommand(p), mapDeleteCommand(p), mapWatchCommand(p))
	return cmd
}

// existing is for commands that must not create a map when its name is mistyped.
var existing = []client.MapOption{client.MustExist()}

// The arguments of commands for a whole map, and for some of its keys.
var (
	mapArgs = cli.ArgsBetween(2, 2, "ENDPOINT DURABLE")
	keyArgs = cli.ArgsBetween(3, math.MaxInt, "ENDPOINT DURABLE KEY...")
)

// mapping completes a command that uses a map. long says that it may take longer than --timeout. Without
// the option MustExist, the command creates the map.
func mapping(p *cli.Program, cmd *cobra.Command, long bool, opts []client.MapOption, do func(ctx context.Context, m *client.Map, args []string, output cli.Format) error) *cobra.Command {
	conn := cli.ConnectionFlags(cmd)
	output := cli.OutputFlag(cmd)
	return conn.Run(func(cmd *cobra.Command, args []string) error {
		call := conn.Call
		if long {
			call = conn.CallLong
		}
		return call(cmd.Context(), "map", func(ctx context.Context, c *client.Client) error {
			m, err := c.Map(ctx, args[0], args[1], opts...)
			if err == nil {
				err = do(ctx, m, args[2:], *output)
			}
			return suggestDurable(ctx, c, args[0], args[1], err)
		})
	})
}

// entryOf makes an entry readable.
type entryOf struct{ client.Entry }

func (e entryOf) ID() message.ID        { return e.Revision }
func (e entryOf) Stamp() time.Time      { return e.Time }
func (e entryOf) DeliveryCount() int    { return 0 }
func (e entryOf) FailedDeliveries() int { return 0 }

// printEntry prints a key with its message.
func printEntry(w io.Writer, e client.Entry, output cli.Format) error {
	m, err := e.Message()
	if err != nil {
		return fmt.Errorf("key %s: %w", usertext.Shown(e.Key), err)
	}
	m.Key = e.Key // the durable may take its keys from a field
	if output == cli.FormatJSON {
		v := newMessageView(e.Revision, e.Time, 0, &m)
		v.Version = e.Version()
		return cli.WriteJSONLine(w, v)
	}
	if _, err := fmt.Fprintf(w, "%s  ", usertext.Shown(e.Key)); err != nil {
		return err
	}
	return printMessage(w, entryOf{e})
}

func mapListCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "ls ENDPOINT DURABLE",
		Short: "Print keys with their messages, in order",
		Long: "Prints the keys as they were at one moment. Each line has the key, the id of its message, and the message.\n" +
			"With -o json it prints JSON Lines, as perdure sub does.",
		Example: "  perdure map ls default seats\n  perdure map ls default seats --prefix 12 -o json\n  perdure map ls default seats --from 12B --count 10",
		Args:    mapArgs,
	}
	prefix := cmd.Flags().String("prefix", "", "only keys that begin so")
	from := cmd.Flags().String("from", "", "begin with this key, or with the next one")
	count := cmd.Flags().Int("count", 0, "end after this many keys; 0 is never")
	return mapping(p, cmd, true, existing, func(ctx context.Context, m *client.Map, _ []string, output cli.Format) error {
		if *count < 0 {
			return cli.Usagef(cmd, "--count %d: it cannot be negative", *count)
		}
		text := bufio.NewWriter(p.Stdout)
		for e, err := range m.Range(ctx, *prefix, client.FromKey(*from), client.MaxKeys(*count)) {
			if err == nil {
				err = printEntry(text, e, output)
			}
			if err != nil {
				_ = text.Flush() // so that the last line is whole
				return err
			}
		}
		return text.Flush()
	})
}

func mapGetCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "get ENDPOINT DURABLE KEY...",
		Short: "Print the value of keys",
		Long: "Prints the body of the message of each KEY, as it is, and a line end. Of a message without a body, it prints\n" +
			"the fields as JSON. With -o json it prints JSON Lines, as perdure sub does.\n" +
			"If there is no such key, the command fails, after it has printed the others.",
		Example: "  perdure map get default seats 12A\n  perdure map get default seats 12A 12B -o json",
		Args:    keyArgs,
	}
	return mapping(p, cmd, false, existing, func(ctx context.Context, m *client.Map, keys []string, output cli.Format) error {
		found, err := m.GetMany(ctx, keys)
		if err != nil {
			return err
		}
		var missing []error
		for _, e := range found {
			switch {
			case !e.Exists():
				missing = append(missing, cli.Failuref("NOT_FOUND", "there is no key %s", usertext.Shown(e.Key)))
			case output == cli.FormatJSON:
				err = printEntry(p.Stdout, e, output)
			case cli.IsTerminal(p.Stdout):
				_, err = fmt.Fprintln(p.Stdout, usertext.Shown(string(valueOf(e))))
			default:
				_, err = p.Stdout.Write(append(valueOf(e), '\n'))
			}
			if err != nil {
				return err
			}
		}
		return errors.Join(missing...)
	})
}

// valueOf returns a copy of the body of a key's message or, if the message has only fields, these as JSON.
func valueOf(e client.Entry) []byte {
	if m, err := e.Message(); err == nil && len(m.Body) == 0 && len(m.Fields) > 0 {
		return m.AppendJSON(nil)
	}
	return bytes.Clone(e.Value)
}

func mapPutCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "put ENDPOINT DURABLE KEY VALUE [KEY VALUE]...",
		Short: "Set the values of keys, all or none",
		Long: "Sets the value of each KEY. Either all values are set, or none. With --if-version the command sets one key,\n" +
			"and only if it still has that version. --if-revision takes the id of the key's message instead, or 0 for a\n" +
			"key that must not exist yet. If the map does not exist, the command creates it.\n\n" +
			"The VALUE - stands for all of standard input, and --from-file takes the place of the last VALUE.\n" +
			"With -o json, a put of one key prints its id and its version.",
		Example: "  perdure map put default seats 12A Ada 12B Bob\n" +
			"  perdure map put default seats 14C Cid --if-revision 0\n" +
			"  perdure map put default seats 14C Cid --ttl 15m",
		Args: cobra.ArbitraryArgs, // --from-file, which decides about them, may come from the environment
	}
	file := valueFlag(cmd, "VALUE")
	var ttl time.Duration
	var revision string
	cmd.Flags().DurationVar(&ttl, "ttl", 0, "delete the keys after this time, unless they are set again; 0 is never")
	cmd.Flags().StringVar(&revision, "if-revision", "", "only if the key's message has this id; 0: only if there is no such key")
	version := ifVersionFlag(cmd)
	var values map[string][]byte
	var id message.ID
	// Opening the map may create it, so the arguments are checked first.
	cmd.PreRunE = func(cmd *cobra.Command, args []string) (err error) {
		if values, err = parseValues(p, cmd, args, *file); err != nil {
			return err
		}
		if ttl < 0 {
			return cli.Usagef(cmd, "--ttl %v: it cannot be negative", ttl)
		}
		if revision != "" {
			if id, err = parseID(revision); err != nil || len(values) != 1 {
				return cli.Usagef(cmd, "--if-revision %s: it needs one KEY, and an id as perdure map ls prints it", revision)
			}
		}
		if revision != "" && version.given() {
			return cli.Usagef(cmd, "give --if-revision or --if-version, not both")
		}
		if err := version.check(len(values)); err != nil {
			return err
		}
		return notEmpty(cmd, "if-revision")
	}
	put := func(ctx context.Context, m *client.Map, key string) (message.ID, error) {
		if revision != "" {
			return m.PutIf(ctx, key, values[key], id, client.WithTTL(ttl))
		}
		if version.given() {
			v, err := m.PutIfVersion(ctx, key, values[key], version.Version, client.WithTTL(ttl))
			return v.Revision, err
		}
		return m.Put(ctx, key, values[key], client.WithTTL(ttl))
	}
	return mapping(p, cmd, false, nil, func(ctx context.Context, m *client.Map, args []string, output cli.Format) (err error) {
		view := PutView{Keys: len(values)}
		var before client.Entry
		if len(values) == 1 && output == cli.FormatJSON {
			before, _ = m.Get(ctx, args[0]) // for the lineage. A user who may not read gets no version
		}
		if len(values) > 1 {
			err = m.PutMany(ctx, values, client.WithTTL(ttl))
		} else {
			view.ID, err = put(ctx, m, args[0])
		}
		if err != nil || output != cli.FormatJSON {
			return err
		}
		if lineage := before.Version().Lineage; lineage != 0 {
			view.Version = client.Version{Lineage: lineage, Revision: view.ID}
		}
		return cli.WriteJSONLine(p.Stdout, view)
	})
}

// PutView is the output of `map put -o json`.
type PutView struct {
	Keys    int            `json:"keys"`
	ID      message.ID     `json:"id,omitempty"` // only for one key, as is the version
	Version client.Version `json:"version,omitzero"`
}

// ifVersion is the flag --if-version.
type ifVersion struct {
	client.Version // set by check
	cmd            *cobra.Command
	text           string
}

func ifVersionFlag(cmd *cobra.Command) *ifVersion {
	f := &ifVersion{cmd: cmd}
	cmd.Flags().StringVar(&f.text, "if-version", "", "only if the key has this version, as perdure map get -o json prints it")
	return f
}

func (f *ifVersion) given() bool { return f.cmd.Flags().Changed("if-version") }

// check reads the version, for a command with so many keys.
func (f *ifVersion) check(keys int) (err error) {
	if !f.given() {
		return nil
	}
	if f.Version, err = client.ParseVersion(f.text); err != nil || keys != 1 {
		return cli.Usagef(f.cmd, "--if-version %s: it needs one KEY, and a version as perdure map get -o json prints it", usertext.Shown(f.text))
	}
	return nil
}

// parseValues reads the pairs of KEY and VALUE behind ENDPOINT and DURABLE. file, unless it is empty, has the last VALUE.
func parseValues(p *cli.Program, cmd *cobra.Command, args []string, file string) (map[string][]byte, error) {
	if err := notEmpty(cmd, "from-file"); err != nil {
		return nil, err
	}
	given := len(args)
	if file != "" {
		args = append(slices.Clone(args), fromStdin) // the file takes that place
	}
	if len(args) < 4 || len(args)%2 != 0 {
		return nil, cli.Usagef(cmd, "give ENDPOINT DURABLE, and a VALUE after each KEY; you gave %s", cli.CountOf(given, "argument"))
	}
	values, read := map[string][]byte{}, ""
	for i := 2; i < len(args); i += 2 {
		key := args[i]
		if _, twice := values[key]; twice {
			return nil, cli.Usagef(cmd, "key %s is there twice", usertext.Shown(key))
		}
		if key == "" {
			return nil, cli.Usagef(cmd, "a KEY is empty")
		}
		values[key] = []byte(args[i+1])
		if args[i+1] != fromStdin {
			continue
		}
		if read != "" {
			return nil, cli.Usagef(cmd, "only one VALUE can come from standard input or from a file")
		}
		read = key
	}
	if read == "" {
		return values, nil
	}
	var err error
	values[read], err = readValue(p, cmp.Or(file, fromStdin))
	return values, err
}

func mapDeleteCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "delete ENDPOINT DURABLE KEY...",
		Short:   "Delete keys, all at once",
		Long:    "Deletes keys with their values. Keys that do not exist are no error.",
		Example: "  perdure map delete default seats 12A 12B",
		Args:    keyArgs,
	}
	version := ifVersionFlag(cmd)
	cmd.PreRunE = func(_ *cobra.Command, args []string) error { return version.check(len(args) - 2) }
	return mapping(p, cmd, false, existing, func(ctx context.Context, m *client.Map, keys []string, _ cli.Format) error {
		if version.given() {
			return m.DeleteIfVersion(ctx, keys[0], version.Version)
		}
		return m.Delete(ctx, keys...)
	})
}

func mapWatchCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "watch ENDPOINT DURABLE",
		Short: "Print the keys, and then their changes",
		Long: "Prints the present keys in the order in which they were set, and then each change, until Ctrl-C. If keys change\n" +
			"faster than the command prints them, it leaves out values that newer ones have replaced.",
		Example: "  perdure map watch default seats\n  perdure map watch default seats --prefix 12 -o json",
		Args:    mapArgs,
	}
	prefix := cmd.Flags().String("prefix", "", "only keys that begin so")
	return mapping(p, cmd, true, existing, func(ctx context.Context, m *client.Map, _ []string, output cli.Format) error {
		print := printKey
		if output == cli.FormatJSON {
			print = printKeyJSON
		}
		for d, err := range m.Watch(ctx, client.WithPrefix(*prefix)) {
			if err == nil {
				err = print(p.Stdout, d)
			}
			if err != nil && ctx.Err() == nil {
				return err
			}
		}
		return nil
	})
}

// printKey prints what a last-value or map durable delivers.
func printKey(w io.Writer, d client.Delivery) error {
	switch {
	case d.EndOfSnapshot():
		_, err := fmt.Fprintln(w, "-- these were all present values; changes follow")
		return err
	case d.Deleted():
		_, err := fmt.Fprintf(w, "%s  %v  deleted\n", usertext.Shown(d.Key()), d.ID())
		return err
	}
	if _, err := fmt.Fprintf(w, "%s  ", usertext.Shown(d.Key())); err != nil {
		return err
	}
	return printMessage(w, d)
}

// KeyView is what `sub -o json` prints of a last-value or map durable when there is no message.
type KeyView struct {
	ID            uint64 `json:"id,omitempty"`
	Key           string `json:"key,omitempty"`
	Deleted       bool   `json:"deleted,omitempty"`
	EndOfSnapshot bool   `json:"end_of_snapshot,omitempty"`
}

func printKeyJSON(w io.Writer, d client.Delivery) error {
	if d.EndOfSnapshot() || d.Deleted() {
		return cli.WriteJSONLine(w, KeyView{uint64(d.ID()), d.Key(), d.Deleted(), d.EndOfSnapshot()})
	}
	m, err := d.Message()
	if err != nil {
		return fmt.Errorf("message %v: %w", d.ID(), err)
	}
	if m.Key == "" {
		m.Key = d.Key()
	}
	v := newMessageView(d.ID(), d.Stamp(), 0, &m)
	v.Version = d.Version()
	return cli.WriteJSONLine(w, v)
}
