package client

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/cause"
	"github.com/perdure/perdure/internal/findings"
)

// Servers up to 0.5.0 send some facts only as text. This file reads their texts, and fills the fields that later servers
// send. Those releases never change, so it needs no new phrase: give a new fact a field.

// earlierCauses is in the order in which the phrases must be tried.
var earlierCauses = []struct{ reason, phrase, cause string }{
	{"STORE_FULL", "durable limit: ", cause.DurableCount},
	{"STORE_FULL", ", and the reserve for workers ", cause.Reserve},
	{"STORE_FULL", " publish keys of the last ", cause.PublishKeys},
	{"STORE_FULL", " is short of memory; ", cause.Memory},
	{"STORE_FULL", " is nearly full", cause.Disk},
	{"STORE_FULL", `store full: store "`, cause.StoreLimit},
	{"PERMISSION_DENIED", " reaches only its own durables", cause.ConfinedEndpoint},
	{"CONFLICT", " are pending in durable ", cause.DeliveryGone},
	{"CONFLICT", " was rewound since the messages were delivered", cause.DeliveryGone},
	{"CONFLICT", " after a rejection", cause.DeliveryGone},
	{"CONFLICT", " that the transaction acknowledges", cause.DeliveryGone},
	{"SITE_REFUSED", " is promoted, but ", cause.PartlyPromoted},
}

var earlierRedrive = regexp.MustCompile(`^dead letter \S+ would pass a limit of durable (.+) of store `)

// earlierCause returns the cause and the durable of an error.
func earlierCause(reason, text string) (why, durable string) {
	durable = quotedAfter(text, "store full: durable ")
	if m := earlierRedrive.FindStringSubmatch(text); m != nil {
		durable = m[1]
	}
	if reason == "STORE_FULL" && durable != "" {
		return cause.DurableLimit, durable
	}
	for _, c := range earlierCauses {
		if c.reason == reason && strings.Contains(text, c.phrase) {
			return c.cause, ""
		}
	}
	return "", ""
}

// quotedAfter returns the quoted name that follows a phrase, or "".
func quotedAfter(text, phrase string) string {
	_, rest, _ := strings.Cut(text, phrase)
	quoted, _ := strconv.QuotedPrefix(rest)
	name, _ := strconv.Unquote(quoted) // "" after either error
	return name
}

// earlierKinds has the kinds by which commands and the console decide. A pattern captures the server.
var earlierKinds = []struct {
	pattern *regexp.Regexp
	kind    string
	advises bool // the advice follows the first semicolon
}{
	{regexp.MustCompile(`^virtual host ()`), findings.VirtualHost, true},
	{regexp.MustCompile(`^server (.+?) is short of memory: `), findings.Memory, true},
	{regexp.MustCompile(`^the disk of server (.+?) hangs: `), findings.DiskHung, true},
	{regexp.MustCompile(`^the disk of server (.+?) is much slower `), findings.DiskSlow, true},
	{regexp.MustCompile(`^server (\S+) .* it is cut off from `), findings.CutOff, true},
	{regexp.MustCompile(`^services .* are both on server (.+?): `), findings.SharedServer, false},
	{regexp.MustCompile(`^server (.+?) keeps .* has nothing to recover`), findings.NothingToRecover, false},
	{regexp.MustCompile(`^server (.+?) keeps .* perdure site lost `), findings.LostInPromotion, false},
}

// earlierFindings returns a finding for each warning and problem.
func earlierFindings(warnings, problems []string) (list []Finding) {
	for _, text := range appendNew(slices.Clone(warnings), problems) {
		f := earlierFinding(text)
		f.Problem = slices.Contains(problems, text)
		list = append(list, f)
	}
	return list
}

func earlierFinding(text string) Finding {
	for _, k := range earlierKinds {
		m := k.pattern.FindStringSubmatch(text)
		if m == nil {
			continue
		}
		f := Finding{Kind: k.kind, Server: m[1], Text: text}
		if k.advises {
			f.Text, f.Advice, _ = strings.Cut(text, "; ")
		}
		return f
	}
	return Finding{Text: text}
}

// earlierLockedOut returns [Plan.LockedOut].
func earlierLockedOut(warnings []*perdurepb.Problem) string {
	for _, p := range warnings {
		user := quotedAfter(p.Message, "you are user ")
		if p.Path == "security" && user != "" {
			return user
		}
	}
	return ""
}

func earlierDiskHangs(problem string) bool {
	return strings.HasPrefix(problem, "the disk has not answered")
}
