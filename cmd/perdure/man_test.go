package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

func TestManPagesHaveTheHelp(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "man", "man1")
	var out strings.Builder
	if code := run(t.Context(), []string{"man", dir}, nil, &out, &out, []string{"SOURCE_DATE_EPOCH=1767225600"}); code != 0 {
		t.Fatalf("exit status %d: %s", code, &out)
	}
	plain := strings.NewReplacer(`\e`, `\`, `\-`, "-", `\(aq`, "'", `\(dq`, `"`, `\(ga`, "`", `\(ha`, "^", `\(ti`, "~", `\&`, "")
	cli.EachCommand(root(&cli.Program{}), func(cmd *cobra.Command) {
		if !cmd.IsAvailableCommand() {
			return
		}
		name := strings.ReplaceAll(cmd.CommandPath(), " ", "-") + ".1"
		text, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		if strings.ContainsAny(string(text), "'`") {
			t.Errorf("%s has a quote that man would replace", name)
		}
		wanted := []string{" 1 2026-01-01 ", cmd.Short}
		for line := range strings.Lines(cmd.Example) {
			wanted = append(wanted, strings.TrimSpace(line)+"\n")
		}
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			if !f.Hidden {
				wanted = append(wanted, `\fB--`+f.Name+`\fR`, "["+cli.EnvName(cmd, f.Name)+"]")
			}
		})
		page := plain.Replace(string(text))
		for _, want := range wanted {
			if !strings.Contains(page, want) {
				t.Errorf("%s lacks %q", name, want)
			}
		}
	})
	out.Reset()
	if code := run(t.Context(), []string{"man", dir}, nil, &out, &out, []string{"SOURCE_DATE_EPOCH=today"}); code != cli.ExitUsage || !strings.Contains(out.String(), "SOURCE_DATE_EPOCH") {
		t.Errorf("a wrong date: exit status %d: %s", code, &out)
	}
}
