package messagecmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/message"
)

// findPurged says what a purge up to an id deletes from a durable. whole says that the durable has no later message.
func findPurged(ctx context.Context, a *admin.Client, names []string, last message.ID, whole bool) (*DestroyedView, error) {
	v, d, err := findDurable(ctx, a, names)
	if err != nil {
		return nil, err
	}
	if v.last, v.spares = last, d.Rules.SpareHeld; v.spares {
		v.Spared = min(d.Unacked, d.Pending)
	}
	if whole && v.Spared > 0 {
		v.Messages -= v.Spared
		v.Bytes = v.Bytes / d.Pending * v.Messages
	}
	return v, nil
}

// findSelected counts the selected messages that a durable has. The view keeps the lineage of that moment,
// because the user may take long to agree.
func findSelected(ctx context.Context, a *admin.Client, names []string, which admin.Selection) (*DestroyedView, error) {
	v, _, err := findDurable(ctx, a, names)
	if err != nil {
		return nil, err
	}
	which.DryRun = true
	found, err := a.PurgeMessages(ctx, v.Store, v.Durable, which)
	v.Messages, v.Bytes, v.which = found.Messages, 0, admin.Selection{IDs: which.IDs, Lineage: found.Lineage}
	return v, err
}

// idsFlag adds --ids, which names at most so many messages. The command calls the returned function before it runs. The
// selection is empty without the flag.
func idsFlag(p *cli.Program, cmd *cobra.Command, most int) func() (admin.Selection, error) {
	ids := cmd.Flags().StringArray("ids", nil, "delete only these messages: ids, ranges or versions, with commas between")
	return func() (which admin.Selection, err error) {
		if cmd.Flags().Changed("ids") {
			if which, err = parseSelection(*ids, most); err != nil {
				err = cli.Usagef(cmd, "--ids: %v", err)
			}
			return which, err
		}
		// Other empty variables count as missing. This one would then delete all messages.
		if name := cli.EnvName(cmd, "ids"); slices.ContainsFunc(p.Environ, func(kv string) bool { return strings.HasPrefix(kv, name+"=") }) {
			err = cli.Usagef(cmd, "environment: %s is empty; give ids, or unset the variable to delete all messages", name)
		}
		return which, err
	}
}

// parseSelection reads the values of --ids: ids, ranges and versions, with commas between them.
func parseSelection(values []string, most int) (which admin.Selection, err error) {
	for entry := range strings.SplitSeq(strings.Join(values, ","), ",") {
		first, last, lineage, ok := parseEntry(strings.TrimSpace(entry))
		switch {
		case !ok:
			return which, fmt.Errorf("%.60q is not an id, a range or a version, such as 17, 20-25 or 17@5d41402abc4b2a76", entry)
		case uint64(last-first) >= uint64(most-len(which.IDs)):
			return which, fmt.Errorf("it names more than %d messages; run the command several times", most)
		case lineage != 0 && which.Lineage != 0 && lineage != which.Lineage:
			return which, fmt.Errorf("%s has another lineage than the versions before it; browse again", entry)
		}
		which.Lineage = cmp.Or(which.Lineage, lineage)
		for n := range last - first + 1 {
			which.IDs = append(which.IDs, first+n)
		}
	}
	return which, nil
}

func parseEntry(entry string) (first, last message.ID, lineage uint64, ok bool) {
	if v, err := client.ParseVersion(entry); err == nil {
		return v.Revision, v.Revision, v.Lineage, v.Revision != 0 && v.Lineage != 0
	}
	from, to, isRange := strings.Cut(entry, "-")
	if !isRange {
		to = from
	}
	first, badFirst := parseID(from)
	last, badLast := parseID(to)
	return first, last, 0, badFirst == nil && badLast == nil && first != 0 && first <= last
}
