package cli

import (
	"github.com/spf13/cobra"
)

// CompletionCommand returns the command completion.
func (p *Program) CompletionCommand() *cobra.Command {
	shells := []string{"bash", "zsh", "fish", "powershell"}
	return &cobra.Command{
		Use:   "completion bash|zsh|fish|powershell",
		Short: "Print a completion script for a shell",
		Long: "The script completes commands and flags. It also completes the names of contexts and, if a server\n" +
			"answers within half a second, those of clusters, servers, stores, durables and more.",
		Example: "  source <(perdure completion bash)\n" +
			"  perdure completion fish > ~/.config/fish/completions/perdure.fish",
		ValidArgs: shells,
		Args:      OneArg("shell: bash, zsh, fish or powershell,"),
		RunE: func(cmd *cobra.Command, args []string) error {
			root := cmd.Root()
			switch args[0] {
			case "bash":
				return root.GenBashCompletionV2(p.Stdout, true)
			case "zsh":
				return root.GenZshCompletion(p.Stdout)
			case "fish":
				return root.GenFishCompletion(p.Stdout, true)
			case "powershell":
				return root.GenPowerShellCompletionWithDesc(p.Stdout)
			}
			return Usagef(cmd, "unknown shell %q; there are bash, zsh, fish and powershell", args[0])
		},
	}
}
