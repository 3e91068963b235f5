package clustercmd

import (
	"fmt"
	"slices"
	"strings"

	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/internal/usertext"
)

// grouping groups names by a property, in the order in which the properties appear.
type grouping struct {
	properties []string
	names      map[string][]string
}

func (g *grouping) add(property, name string) {
	if g.names == nil {
		g.names = map[string][]string{}
	}
	if g.names[property] == nil {
		g.properties = append(g.properties, property)
	}
	g.names[property] = append(g.names[property], name)
}

// text lists the names only if their properties differ.
func (g *grouping) text(preposition string) string {
	list := slices.Clone(g.properties)
	for i := 0; len(list) > 1 && i < len(list); i++ {
		list[i] += " " + preposition + " " + strings.Join(g.names[list[i]], ", ")
	}
	return usertext.Shown(strings.Join(list, "; "))
}

// printVersions prints the versions of the servers and the levels of the groups. It says
// for which servers or which step the newest level waits.
func printVersions(l *layout, v StatusView) {
	var versions, levels grouping
	var newest uint32
	for _, s := range v.Servers {
		if s.Version != "" {
			versions.add(cli.BuildText(s.Version, s.BuildRevision), s.Name)
			newest = max(newest, s.NewestLevel)
		}
	}
	if versions.names == nil {
		return
	}
	levels.add(fmt.Sprint(v.Level), "the realm")
	lowest := v.Level
	for _, c := range v.Clusters {
		if slices.ContainsFunc(c.Services, func(s ServiceStatusView) bool { return s.StateHash != "" }) { // else no replica has told its level
			levels.add(fmt.Sprint(c.Level), c.Name)
			lowest = min(lowest, c.Level)
		}
	}
	l.say("version %s", versions.text("on"))
	l.say("level %s", levels.text("in"))
	var behind []string
	for _, s := range v.Servers {
		if s.Version != "" && s.NewestLevel < newest {
			behind = append(behind, s.Name)
		}
	}
	if len(behind) > 0 {
		l.say("level %d waits for the upgrade of %s", newest, usertext.Shown(strings.Join(behind, ", ")))
	}
	switch {
	case v.LevelWaits != "":
		l.say("%s", usertext.Shown(v.LevelWaits))
	case lowest < v.Level && len(behind) == 0:
		l.say("perdure realm upgrade raises all clusters to level %d", v.Level)
	}
}
