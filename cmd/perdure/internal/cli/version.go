package cli

import (
	"cmp"
	"fmt"
	"runtime"
	"strings"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/internal/version"
)

// VersionInfo is the output of `version -o json`.
type VersionInfo struct {
	Version  string `json:"version"`
	Revision string `json:"revision"`
	Modified bool   `json:"modified"`
	Go       string `json:"go"`
	Platform string `json:"platform"`
}

// String returns the line that perdure version prints.
func (v VersionInfo) String() string {
	commit := v.Revision
	if v.Modified {
		commit += ", modified"
	}
	return fmt.Sprintf("perdure %s (%s) %s %s\n", v.Version, commit, v.Go, v.Platform)
}

// VersionCommand returns the command version.
func (p *Program) VersionCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "version",
		Short: "Print the version of this binary",
		Example: "  perdure version\n" +
			"  perdure version -o json",
		Args: NoArgs,
	}
	output := OutputFlag(cmd)
	cmd.RunE = func(*cobra.Command, []string) error {
		v := ReadVersion()
		return p.Printf(*output, v, "%v", v)
	}
	return cmd
}

// ReadVersion returns the version of this program, with the revision from the build information.
func ReadVersion() VersionInfo {
	v := VersionInfo{Version: version.Build(), Go: runtime.Version(), Platform: runtime.GOOS + "/" + runtime.GOARCH}
	v.Revision, v.Modified = strings.CutSuffix(cmp.Or(version.Revision(), "unknown"), "+dirty")
	return v
}

// BuildText returns the version of a server with its commit, if that is known.
func BuildText(release, revision string) string {
	if revision == "" {
		return release
	}
	return release + " (" + revision + ")"
}
