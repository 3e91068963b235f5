package main

import (
	"io"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/client/backup"
	"github.com/perdure/perdure/client/backup/backups"
	"github.com/perdure/perdure/client/health"
	"github.com/perdure/perdure/cmd/perdure/internal/amqpcmd"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/cmd/perdure/internal/clustercmd"
	"github.com/perdure/perdure/cmd/perdure/internal/contextcmd"
	"github.com/perdure/perdure/cmd/perdure/internal/democmd"
	"github.com/perdure/perdure/cmd/perdure/internal/devcmd"
	"github.com/perdure/perdure/cmd/perdure/internal/messagecmd"
	"github.com/perdure/perdure/cmd/perdure/internal/realmcmd"
	"github.com/perdure/perdure/cmd/perdure/internal/tablecmd"
	"github.com/perdure/perdure/cmd/perdure/internal/topcmd"
	"github.com/perdure/perdure/gateway/amqp/amqptool"
	"github.com/perdure/perdure/gateway/amqp/amqpview"
	"github.com/perdure/perdure/store/statefile"
)

// Every command has a short description, and examples with valid flags and arguments. The scripts
// run most of these examples.
func TestHelp(t *testing.T) {
	tree := rootFor(t, &cli.Program{})
	cli.EachCommand(tree, func(cmd *cobra.Command) {
		if cmd.Name() == "help" || cmd.IsAdditionalHelpTopicCommand() {
			return
		}
		if cmd.Short == "" || cmd.Example == "" {
			t.Errorf("%s: no short description, or no example", cmd.CommandPath())
		}
		for line := range strings.Lines(cmd.Example) {
			if err := checkExample(tree, line); err != nil {
				t.Errorf("%s: example %q: %v", cmd.CommandPath(), strings.TrimSpace(line), err)
			}
		}
	})
}

// TestJSONKeysAreDocumented looks for each key that -o json prints in docs/reference/json-output.md.
func TestJSONKeysAreDocumented(t *testing.T) {
	text, err := os.ReadFile(filepath.Join("..", "..", "docs", "reference", "json-output.md"))
	if err != nil {
		t.Fatal(err)
	}
	for _, v := range []any{
		cli.ErrorView{}, cli.Progress{}, cli.LineRange{}, cli.Deletion{}, cli.HeldMessages{}, messagecmd.PubResult{}, messagecmd.MessageView{}, messagecmd.KeyView{}, democmd.Report{}, democmd.Durable{},
		clustercmd.StatusView{}, clustercmd.ServerStatusView{}, clustercmd.ProcessView{}, clustercmd.ClusterStatusView{}, clustercmd.ServiceStatusView{}, clustercmd.StoreStatusView{}, clustercmd.DurableStatusView{},
		amqpcmd.DelayedList{}, amqpcmd.DelayedCount{}, amqpcmd.DelayedPurge{},
		messagecmd.ChangedView{}, messagecmd.DurableRestored{}, clustercmd.BackupList{}, backups.Entry{},
		amqpview.List{}, amqpview.Queue{}, amqpview.Exchange{}, amqpview.Binding{}, amqpview.Origin{}, amqpview.Connection{}, amqpview.Channel{},
		amqpview.Consumer{}, amqpcmd.DestroyedView{},
		amqpcmd.QueuedView{}, amqpview.Envelope{}, amqpview.Death{}, amqptool.Published{}, amqptool.Moved{}, amqptool.Leftover{},
		messagecmd.DurableView{}, messagecmd.DestroyedView{}, client.StoreInfo{}, client.DurableInfo{}, client.SubscriberInfo{}, client.ClientInfo{}, client.ClientStream{},
		client.Sites{}, client.Site{}, client.SiteServer{}, client.ClusterSites{}, admin.SiteSwitch{}, admin.Promotion{}, admin.PromotedCluster{}, admin.SiteRelease{},
		clustercmd.LinkView{}, client.LinkStatus{}, clustercmd.ReadOnlyView{}, cli.ReadOnlyResult{}, client.ReadOnly{},
		contextcmd.View{}, contextcmd.List{}, contextcmd.Selection{}, topcmd.Sample{}, client.ClusterStats{}, client.ServiceLag{}, client.StoreStats{}, client.DurableStats{}, client.Flow{}, client.Rates{},
		client.Finding{}, admin.Verification{}, admin.VerifiedReplica{}, messagecmd.ReplyView{},
		tablecmd.ReadyView{}, tablecmd.EventView{}, client.TableStatus{},
		clustercmd.SuspendView{}, clustercmd.SuspendResult{}, realmcmd.PlanView{}, realmcmd.EndpointView{}, realmcmd.RealmView{}, realmcmd.HistoryView{}, realmcmd.DiffView{}, realmcmd.FormatView{}, admin.RealmRevision{}, admin.RealmLock{}, client.Held{}, client.Change{}, client.Problem{}, cli.DevState{}, devcmd.Result{}, devcmd.Succession{}, cli.VersionInfo{},
		clustercmd.SiteRecovery{}, clustercmd.StoreRecovery{}, client.Recovered{},
		statefile.Manifest{}, statefile.Summary{}, statefile.StoreSummary{}, statefile.DurableSummary{}, statefile.Difference{}, statefile.Totals{},
		clustercmd.SavedView{}, clustercmd.SavedFile{}, clustercmd.LoadedView{}, clustercmd.LoadedStore{}, clustercmd.StateVerified{}, clustercmd.StateDiff{}, clustercmd.BackupResult{}, backup.Manifest{}, backup.Cluster{}, backup.File{}, backup.Missing{}, admin.Users{}, admin.User{}, messagecmd.ImportResult{}, messagecmd.ImportCheck{}, clustercmd.ShutdownView{}, clustercmd.LeadView{}, health.Report{}, health.Cluster{}, health.Problem{}, clustercmd.StoppedServer{},
	} {
		for field := range reflect.TypeOf(v).Fields() {
			key, _, _ := strings.Cut(field.Tag.Get("json"), ",")
			if documented := regexp.MustCompile("[`.]" + key + "(\\[\\])?[`.]"); key != "" && key != "-" && !documented.Match(text) {
				t.Errorf("docs/reference/json-output.md does not explain %s of %T", key, v)
			}
		}
	}
}

// checkExample parses what follows the word perdure in a line of shell.
func checkExample(tree *cobra.Command, line string) error {
	_, line, _ = strings.Cut(line, "perdure ")
	var args []string
	for word := range strings.FieldsSeq(line) {
		if word == "#" || word == ">" || word == "<" {
			break
		}
		args = append(args, strings.Trim(word, "'\")"))
	}
	cmd, rest, err := tree.Find(args)
	if err != nil {
		return err
	}
	if err := parseAgain(cmd, rest); err != nil {
		return err
	}
	return cmd.ValidateArgs(cmd.Flags().Args())
}

func TestEnvironmentTwins(t *testing.T) {
	p := &cli.Program{Environ: []string{"PERDURE_OUTPUT=json", "PERDURE_TIMEOUT=", "PERDURE_COUNT=7", "PERDURE_IDLE_TIMEOUT=2s"}}
	cmd, _, err := rootFor(t, p).Find([]string{"sub"})
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.ParseFlags([]string{"--count", "3"}); err != nil {
		t.Fatal(err)
	}
	if err := p.FromEnvironment(cmd); err != nil {
		t.Fatal(err)
	}
	for flag, want := range map[string]string{
		"output": "json", "timeout": "10s", "count": "3", "idle-timeout": "2s", "connect": cli.DefaultConnect,
	} {
		if got := cmd.Flags().Lookup(flag).Value.String(); got != want {
			t.Errorf("--%s is %s, want %s", flag, got, want)
		}
	}
	for command, want := range map[string]string{
		"bench publish --connect": "PERDURE_BENCH_CONNECT", "bench publish --count": "PERDURE_BENCH_COUNT",
		"cluster save --file": "PERDURE_SAVE_FILE", "cluster save --print": "PERDURE_OUTPUT", "cluster load --output": "PERDURE_OUTPUT", "cluster backup --file": "PERDURE_BACKUP_FILE", "backup --output": "PERDURE_OUTPUT",
		"bench publish --output": "PERDURE_OUTPUT", "demo --count": "PERDURE_DEMO_COUNT", "demo --rate": "PERDURE_RATE",
		"dev --data": "PERDURE_DEV_DATA", "dev kill --data": "PERDURE_DEV_DATA", "server --data": "PERDURE_DATA", "server --tls-cert": "PERDURE_TLS_CERT", "server --region": "PERDURE_REGION",
		"status --connect": "PERDURE_CONNECT", "browse --region": "PERDURE_CLIENT_REGION", "sub --count": "PERDURE_COUNT",
	} {
		words, flag, _ := strings.Cut(command, " --")
		cmd, _, err := cmd.Root().Find(strings.Fields(words))
		if err != nil {
			t.Fatal(err)
		}
		if usage := cmd.Flags().Lookup(flag).Usage; !strings.Contains(usage, "["+want+"]") {
			t.Errorf("%s: %q does not name %s", command, usage, want)
		}
	}
	if usage := cmd.Flags().Lookup("idle-timeout").Usage; !strings.Contains(usage, "[PERDURE_IDLE_TIMEOUT]") {
		t.Errorf("--idle-timeout: %q does not name its variable", usage)
	}
}

// The variable of a repeatable flag holds a list.
func TestEnvironmentLists(t *testing.T) {
	for value, want := range map[string][]string{
		"main-1,main-2": {"main-1", "main-2"}, "main-1": {"main-1"}, `"a,b",c`: {"a,b", "c"}, "": {},
	} {
		p := &cli.Program{Environ: []string{"PERDURE_SERVICE=" + value}}
		cmd, _, err := rootFor(t, p).Find([]string{"cluster", "save"})
		if err != nil {
			t.Fatal(err)
		}
		if err := p.FromEnvironment(cmd); err != nil {
			t.Fatal(err)
		}
		got, err := cmd.Flags().GetStringArray("service")
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%q: %q, %v; want %q", value, got, err, want)
		}
	}
	for _, args := range [][]string{{"cluster", "suspend", "main"}, {"cluster", "save", "main"}, {"cluster", "backup", "main"}} {
		var errs strings.Builder
		code := run(t.Context(), args, strings.NewReader(""), io.Discard, &errs, []string{"PERDURE_ALL=true"})
		if code != cli.ExitUsage || !strings.Contains(errs.String(), "PERDURE_ALL=true is in the environment") {
			t.Errorf("%q: %d: %s", args, code, &errs)
		}
	}
	var errs strings.Builder
	if code := run(t.Context(), []string{"cluster", "save", "main"}, strings.NewReader(""), io.Discard, &errs, []string{`PERDURE_SERVICE="a`}); code != cli.ExitUsage || !strings.Contains(errs.String(), "environment: PERDURE_SERVICE: ") {
		t.Errorf("%d: %s", code, &errs)
	}
}
