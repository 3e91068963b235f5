package opscmd

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

// The results of a check. A note describes a choice that may be right. Warnings and errors need attention.
const (
	fine    = "ok"
	note    = "note"
	warning = "warning"
	broken  = "error"
)

// checks lists the checks in the order of the output.
var checks = []string{
	"config", "reach", "peers", "ready", "status", "queues", "versions", "defaults", "quorum", "durability", "sites",
	"security", "certificates", "clock", "fsync", "disk", "files", "production",
}

// finding is the result of one check for one thing.
type finding struct {
	Check  string `json:"check"`
	Result string `json:"result"`
	Server string `json:"server,omitempty"`
	Text   string `json:"text"`
	Advice string `json:"advice,omitempty"`
}

// report is the output of `doctor -o json`.
type report struct {
	Healthy  bool      `json:"healthy"`
	Findings []finding `json:"findings"`

	diskHangs bool // on some server
}

// add adds a finding. server is empty if it concerns no single server.
func (r *report) add(check, result, server, advice, format string, args ...any) {
	r.Findings = append(r.Findings, finding{check, result, server, fmt.Sprintf(format, args...), advice})
}

// otherwise adds a good result, unless the check has a finding already.
func (r *report) otherwise(check, format string, args ...any) {
	if !slices.ContainsFunc(r.Findings, func(f finding) bool { return f.Check == check }) {
		r.add(check, fine, "", "", format, args...)
	}
}

// finish sorts the findings, and returns how many need attention.
func (r *report) finish() (attention int) {
	slices.SortStableFunc(r.Findings, func(a, b finding) int {
		return cmp.Compare(slices.Index(checks, a.Check), slices.Index(checks, b.Check))
	})
	for _, f := range r.Findings {
		if f.Result == warning || f.Result == broken {
			attention++
		}
	}
	r.Healthy = attention == 0
	return attention
}

// text returns the findings as lines. Servers with the same finding share a line, and consecutive
// findings share their advice.
func (r *report) text(width int) string {
	var lines []finding
	for _, f := range r.Findings {
		i := slices.IndexFunc(lines, func(l finding) bool {
			return l.Server != "" && l.Check == f.Check && l.Result == f.Result && l.Text == f.Text
		})
		if i >= 0 && f.Server != "" {
			lines[i].Server += ", " + f.Server
		} else {
			lines = append(lines, f)
		}
	}
	var out strings.Builder
	for i, f := range lines {
		if f.Server != "" {
			f.Text = f.Server + ": " + f.Text
		}
		if f.Result == warning || f.Result == broken {
			f.Result = strings.ToUpper(f.Result)
		}
		head := fmt.Sprintf("%-7s  %-12s  ", f.Result, f.Check)
		out.WriteString(wrapped(head, f.Text, width))
		if f.Advice != "" && (i+1 == len(lines) || lines[i+1].Advice != f.Advice) {
			out.WriteString(f.adviceText(strings.Repeat(" ", len(head)), width))
		}
	}
	return out.String()
}

// adviceText returns the lines of the advice. That for a queue ends with a long command, which stays on one line so that a user can copy it.
func (f finding) adviceText(indent string, width int) string {
	at := strings.LastIndex(f.Advice, " perdure ")
	if f.Check != "queues" || width == 0 || at < 0 {
		return wrapped(indent+"-> ", f.Advice, width)
	}
	return wrapped(indent+"-> ", f.Advice[:at], width) + wrapped(indent+"  ", f.Advice[at:], 0)
}

func doctorCommand(p *cli.Program) *cobra.Command {
	var config string
	cmd := &cobra.Command{
		Use:   "doctor",
		Short: "Check servers, disks, clocks and certificates, and give advice",
		Long: "Checks that all servers answer and reach each other, their versions, quorums, durability, sites,\n" +
			"security, certificates, clocks, fsync times, disk room and limits of open files. Each server\n" +
			"writes a small file for that. The command also shows the warnings of perdure status, with damaged\n" +
			"queues and waiting dead letters. The exit status is 4 if something needs attention.\n\n" +
			"A checklist for production adds notes, which do not change the exit status: stores without\n" +
			"limits, durables without max_deliveries or subscribers, clusters without backups, and no TLS.\n\n" +
			"With --config, it checks a server before its start or restart instead: the file, the PERDURE_\n" +
			"variables and this machine. Run it as the user of the server. If only PERDURE_CONFIG names\n" +
			"the file, doctor checks it when no server answers.",
		Example: "  perdure doctor\n" +
			"  perdure doctor --config /etc/perdure/server.yaml\n" +
			"  perdure doctor -o json",
		Args: cli.NoArgs,
	}
	cmd.Flags().StringVar(&config, "config", "", "check this configuration file of a server, and ask no servers")
	conn := cli.ConnectionFlags(cmd)
	output := cli.OutputFlag(cmd)
	return conn.Run(func(cmd *cobra.Command, _ []string) error {
		r, answered := &report{}, false
		_, inherited := cmd.Flags().Lookup("config").Annotations[cli.FromVariable]
		if config == "" || inherited {
			answered = r.examineRealm(cmd.Context(), conn)
		}
		if config != "" && !answered {
			r.examineConfig(cmd.Context(), config, p.Environ)
		}
		if err := cmd.Context().Err(); err != nil {
			return err
		}
		attention := r.finish()
		if *output == cli.FormatJSON {
			if err := p.WriteJSON(p.Stdout, r); err != nil {
				return err
			}
		} else if fmt.Fprint(p.Stdout, r.text(p.Width())); attention == 0 {
			fmt.Fprintln(p.Stdout, "\nNothing needs attention.")
		}
		switch attention {
		case 0:
			return nil
		case 1:
			return &cli.NeedsAttention{What: "1 finding needs attention"}
		}
		return &cli.NeedsAttention{What: fmt.Sprintf("%d findings need attention", attention)}
	})
}
