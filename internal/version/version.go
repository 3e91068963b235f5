package version

import (
	"regexp"
	"runtime/debug"
	"strings"
	"sync"
)

// Next is the version that this source will have when it is released.
const Next = "0.7.0-dev"

const modulePath = "github.com/perdure/perdure"

// The linker sets the version and the commit of a release.
var stampedVersion, stampedRevision string

// Build returns the version of the running program, such as 1.2.3. That is the version of
// the release, or the tag of the module that Go has built. All other builds return [Next].
func Build() string { return buildVersion() }

var buildVersion = sync.OnceValue(func() string {
	info, _ := debug.ReadBuildInfo()
	return versionOf(stampedVersion, info)
})

// untagged matches the version that Go gives to a commit without a tag, or to changed files.
var untagged = regexp.MustCompile(`[-.][0-9]{14}-[0-9a-f]{12}$|\+dirty$`)

func versionOf(stamp string, info *debug.BuildInfo) string {
	if stamp != "" {
		return stamp
	}
	if info == nil {
		return Next
	}
	// A program that embeds the server has this module among its dependencies.
	for _, m := range append([]*debug.Module{&info.Main}, info.Deps...) {
		if m.Path == modulePath && m.Replace == nil && strings.HasPrefix(m.Version, "v") && !untagged.MatchString(m.Version) {
			return m.Version[1:]
		}
	}
	return Next
}

// Revision returns the commit from which the running program has its server, or the tag of the
// module if Go does not know the commit. It ends with +dirty if files were changed. It is empty if the
// build has recorded neither.
func Revision() string { return buildRevision() }

var buildRevision = sync.OnceValue(func() string {
	info, _ := debug.ReadBuildInfo()
	return revisionOf(stampedRevision, info)
})

// commitOfVersion finds the commit in the version of an untagged module, such as
// v0.0.0-20261218225127-b9b5e3e01234.
var commitOfVersion = regexp.MustCompile(`[-.][0-9]{14}-([0-9a-f]{12}(?:\+dirty)?)$`)

func revisionOf(stamp string, info *debug.BuildInfo) string {
	if stamp != "" || info == nil {
		return stamp
	}
	// A build in a repository records its commit. That of a program which embeds the server is not ours.
	settings := map[string]string{}
	for _, s := range info.Settings {
		settings[s.Key] = s.Value
	}
	if commit := settings["vcs.revision"]; commit != "" && info.Main.Path == modulePath {
		if commit = commit[:min(12, len(commit))]; settings["vcs.modified"] == "true" {
			commit += "+dirty"
		}
		return commit
	}
	for _, m := range append([]*debug.Module{&info.Main}, info.Deps...) {
		if m.Path != modulePath || m.Replace != nil || m.Version == "(devel)" {
			continue
		}
		if commit := commitOfVersion.FindStringSubmatch(m.Version); commit != nil {
			return commit[1]
		}
		return m.Version
	}
	return ""
}
