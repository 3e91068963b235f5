package version

import (
	"runtime/debug"
	"testing"
)

func TestBuildVersion(t *testing.T) {
	ours := func(version string) *debug.BuildInfo {
		return &debug.BuildInfo{Main: debug.Module{Path: modulePath, Version: version}}
	}
	embedded := func(m debug.Module) *debug.BuildInfo {
		return &debug.BuildInfo{Main: debug.Module{Path: "example.com/shop", Version: "v7.0.0"}, Deps: []*debug.Module{&m}}
	}
	for name, tc := range map[string]struct {
		stamp string
		info  *debug.BuildInfo
		want  string
	}{
		"release":               {"1.2.3", ours("v1.0.0"), "1.2.3"},
		"go install":            {"", ours("v1.2.3"), "1.2.3"},
		"candidate":             {"", ours("v1.2.3-rc.1"), "1.2.3-rc.1"},
		"checkout":              {"", ours("(devel)"), Next},
		"commit without a tag":  {"", ours("v1.2.4-0.20260102030405-0123456789ab"), Next},
		"changed files":         {"", ours("v1.2.3+dirty"), Next},
		"no build information":  {"", nil, Next},
		"embedded":              {"", embedded(debug.Module{Path: modulePath, Version: "v1.2.3"}), "1.2.3"},
		"embedded and replaced": {"", embedded(debug.Module{Path: modulePath, Version: "v0.0.0", Replace: &debug.Module{Path: "../perdure"}}), Next},
	} {
		if got := versionOf(tc.stamp, tc.info); got != tc.want {
			t.Errorf("%s: %s, want %s", name, got, tc.want)
		}
	}
}

func TestBuildRevision(t *testing.T) {
	checkout := []debug.BuildSetting{{Key: "vcs.revision", Value: "0123456789abcdef0123"}, {Key: "vcs.modified", Value: "true"}}
	ours := func(version string, settings ...debug.BuildSetting) *debug.BuildInfo {
		return &debug.BuildInfo{Main: debug.Module{Path: modulePath, Version: version}, Settings: settings}
	}
	embedded := &debug.BuildInfo{Main: debug.Module{Path: "example.com/shop"}, Settings: checkout, Deps: []*debug.Module{{Path: modulePath, Version: "v1.2.3"}}}
	for name, tc := range map[string]struct {
		stamp string
		info  *debug.BuildInfo
		want  string
	}{
		"release":              {"abc", ours("(devel)", checkout...), "abc"},
		"checkout":             {"", ours("(devel)", checkout...), "0123456789ab+dirty"},
		"commit without a tag": {"", ours("v0.0.0-20260102030405-0123456789ab"), "0123456789ab"},
		"changed files":        {"", ours("v1.2.4-0.20260102030405-0123456789ab+dirty"), "0123456789ab+dirty"},
		"go install":           {"", ours("v1.2.3"), "v1.2.3"},
		"embedded":             {"", embedded, "v1.2.3"},
		"no repository":        {"", ours("(devel)"), ""},
		"no build information": {"", nil, ""},
	} {
		if got := revisionOf(tc.stamp, tc.info); got != tc.want {
			t.Errorf("%s: %q, want %q", name, got, tc.want)
		}
	}
}
