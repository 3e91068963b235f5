package realmcmd

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/realm"
)

// A realm of release 0.6 has elements that delete or overwrite messages although its definition does not ask for it (see realm.Choice).
// The upgrade gives them the safe value. But a full ring buffer would then block its publishers, and a program that feeds a
// map by publishing would feed nothing. So the upgrade changes nothing while such an element is in use and lacks its key.

// safeLevel is the level from which servers write safe defaults into a definition.
const safeLevel = 5

// upgradeAuthor is the name of the upgrade's revision.
const upgradeAuthor = "perdure realm upgrade"

// OldDefault is an element that has a default of release 0.6.
type OldDefault struct {
	Element string `json:"element"`
	Becomes string `json:"becomes"`          // its safe value
	InUse   string `json:"in_use,omitempty"` // why the operator must choose
	// Keep and Safe are the two choices, if it is in use.
	Keep string `json:"keep,omitempty"`
	Safe string `json:"safe,omitempty"`
}

// choices says why an element needs the operator, and has the line for either choice.
func (d *OldDefault) choices() string {
	return fmt.Sprintf("%s %s\n  to keep that:  %s\n  to be safe:    %s", usertext.Shown(d.Element), d.InUse, usertext.Shown(d.Keep), usertext.Shown(d.Safe))
}

// survey has what the upgrade knows of a realm.
type survey struct {
	stored     *admin.Realm // nil without a definition
	levelWaits string       // empty if the realm has the newest level
	definition *realm.Realm
	durables   map[string][]client.DurableInfo // by store
	links      []client.LinkStatus
	defaults   []OldDefault
	matchers   []OldMatcher
}

// takeSurvey finds the old defaults of a realm. It fails if a leader cannot say whether one is in use.
func takeSurvey(ctx context.Context, a *admin.Client) (*survey, error) {
	s := &survey{durables: map[string][]client.DurableInfo{}, defaults: []OldDefault{}, matchers: []OldMatcher{}}
	status, err := a.BriefStatus(ctx, true)
	if err != nil {
		return nil, err
	}
	s.levelWaits = status.LevelWaits
	if status.Revision == 0 {
		return s, nil
	}
	if s.stored, err = a.GetRealm(ctx, 0); err != nil {
		return nil, err
	}
	if s.definition, err = realm.ParseAccepted("the present definition", s.stored.Document); err != nil {
		return nil, err
	}
	var stores []string
	virtual := s.definition.VirtualStores()
	for _, c := range s.definition.Clusters {
		for _, store := range c.Stores {
			if virtual[store.Name] == nil {
				stores = append(stores, store.Name)
			}
		}
	}
	for _, store := range stores {
		for d, err := range a.Durables(ctx, store, "") {
			if err != nil {
				return nil, fmt.Errorf("the durables of store %s are not known: %w", store, err)
			}
			s.durables[store] = append(s.durables[store], d)
		}
	}
	if len(s.definition.Links) > 0 {
		if s.links, err = a.Links(ctx); err != nil {
			return nil, err
		}
	}
	for _, choice := range s.definition.OpenChoices() {
		s.defaults = append(s.defaults, s.judge(choice))
	}
	for _, store := range stores {
		s.addOwnLimits(store)
		for _, d := range s.durables[store] {
			s.addMatcher(fmt.Sprintf("durable %s of store %s", cli.ShellQuote(d.Name), cli.ShellQuote(store)), d.Matcher)
		}
	}
	for _, l := range s.definition.Links {
		s.addMatcher("link "+cli.ShellQuote(l.Name), l.Matcher)
	}
	return s, nil
}

// judge describes an open choice of the definition.
func (s *survey) judge(c realm.Choice) OldDefault {
	if c.Kind == realm.FailedMessages {
		return OldDefault{Element: c.String(), Becomes: "it keeps the failed messages of durables without dead_letter or discard_failed"}
	}
	key, old, safe := c.Key()
	d := OldDefault{Element: c.String(), Becomes: key + ": " + safe, InUse: s.use(c)}
	if d.InUse != "" {
		d.Keep, d.Safe = key+": "+old, key+": "+safe
	}
	return d
}

// use says how the old behaviour of an element is in use, or returns "".
func (s *survey) use(c realm.Choice) string {
	switch c.Kind {
	case realm.RetentionLimit:
		return "may have dropped messages before their time, to stay within the store's limit"
	case realm.LinkLimit:
		return s.useOfLink(c.Name)
	}
	_, store := s.definition.Store(c.Store)
	var discarded uint64
	for _, d := range s.durables[c.Store] {
		template := d.Template
		if listed := store.Durable(d.Name); listed != nil && !d.Dynamic {
			template = listed.Template
		}
		switch {
		case c.Kind == realm.StoreMaps && d.Type == realm.Map.String():
			return fmt.Sprintf("has the map %q, which gets each publish with a key, and shares its values with other maps and durables", d.Name)
		case !dropsUnasked(&d):
		case c.Kind == realm.DurableLimit && d.Name == c.Name, c.Kind == realm.TemplateLimit && template == c.Name:
			discarded += d.Dropped.Discarded
		}
	}
	return hasDropped(discarded)
}

func (s *survey) useOfLink(name string) string {
	var discarded uint64
	for _, pair := range s.links {
		if pair.Link != name {
			continue
		}
		if pair.FromServer == "" {
			return "may have dropped messages at its limit; no leader of store " + pair.From + " has answered"
		}
		discarded += pair.Dropped.Discarded
	}
	return hasDropped(discarded)
}

func hasDropped(messages uint64) string {
	if messages == 0 {
		return ""
	}
	return "has dropped " + cli.CountOf(messages, "message") + " at its limit"
}

// dropsUnasked reports whether a durable deletes its oldest messages at a limit, and its own rules do not name that.
func dropsUnasked(d *client.DurableInfo) bool {
	var own client.Rules
	_ = json.Unmarshal([]byte(d.OwnRules), &own) // it is empty without own rules
	return d.Rules.Discard == client.DiscardOldest && !d.Rules.DeadLetterDiscarded && own.Discard == ""
}

// addOwnLimits adds the durables of a store to which a program has given a limit. The definition does not have these.
func (s *survey) addOwnLimits(name string) {
	_, store := s.definition.Store(name)
	for _, d := range s.durables[name] {
		template, _ := store.Template(d.Template)
		if !d.Dynamic || !dropsUnasked(&d) || template.Limited() {
			continue
		}
		x := OldDefault{Element: fmt.Sprintf("durable %s of store %s", cli.ShellQuote(d.Name), cli.ShellQuote(name)), Becomes: "discard: refuse"}
		if x.InUse = hasDropped(d.Dropped.Discarded); x.InUse != "" {
			change := s.changeCommand(&d)
			x.Keep, x.Safe = change+"oldest", change+"refuse"
		}
		if x.InUse != "" && !template.Allows("discard") {
			x.Safe = "add discard to the own_rules of template " + d.Template + "; " + x.Safe
		}
		s.defaults = append(s.defaults, x)
	}
}

// changeCommand returns the command that gives a dynamic durable a discard, without the value.
func (s *survey) changeCommand(d *client.DurableInfo) string {
	const format = "perdure durable change %s %s --rule discard="
	for _, e := range s.definition.Endpoints {
		if e.Store == d.Store && slices.Contains(e.Templates, d.Template) && e.Reaches(d.Name) {
			return fmt.Sprintf(format, cli.ShellQuote(e.Name), cli.ShellQuote(d.Name))
		}
	}
	return fmt.Sprintf("give an endpoint the template %s; "+format, d.Template, "ENDPOINT", cli.ShellQuote(d.Name))
}

// undecided returns the error that asks the operator to choose, or nil if no old default is in use. It prints the choices
// first, unless the output is JSON.
func (s *survey) undecided(p *cli.Program, output cli.Format) error {
	var choices []string
	for _, d := range s.defaults {
		if d.InUse != "" {
			choices = append(choices, d.choices())
		}
	}
	if len(choices) == 0 {
		return nil
	}
	if output == cli.FormatTable {
		fmt.Fprintln(p.Stderr, strings.Join(choices, "\n"))
	}
	return cli.Failuref("INVALID_ARGUMENT", "no default was changed, because the old behaviour of %s is in use; "+
		"perdure realm upgrade --dry-run has two lines for each: choose one, run it if it is a command, else add it with perdure realm edit, and repeat the upgrade",
		cli.CountOf(len(choices), "element"))
}

// makeSafe gives all old defaults their safe value, in one revision. The limits that programs have given follow the built-in stores.
func (s *survey) makeSafe(ctx context.Context, a *admin.Client) error {
	if s.stored == nil || len(s.definition.OpenChoices()) == 0 {
		return nil
	}
	_, document, err := realm.Site{SafeDefaults: true, Present: s.definition}.Read("the present definition", realm.Portable(s.stored.Document))
	if err != nil {
		return err
	}
	applied, err := a.ApplyRealm(ctx, document, upgradeAuthor, client.IfRevision(s.stored.Revision))
	if err == nil && len(applied.Unfinished) > 0 {
		return fmt.Errorf("the realm has the safe definition, but these clusters have not adopted it yet: %s; perdure status says why",
			strings.Join(applied.Unfinished, ", "))
	}
	return err
}
