package opscmd

import (
	"cmp"
	"net"
	"net/url"
	"slices"
	"strings"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/realm"
)

// sites looks for everything that would be missing on the day when a site is lost.
func (r *report) sites(e *examination) {
	if len(e.realm.Sites) == 0 {
		return
	}
	for _, c := range e.status.Clusters {
		switch s := c.Sites; {
		case s == nil:
			r.add("sites", note, "", "give it the key sites, if it must survive the loss of one", "cluster %s has no standby site", c.Name)
		case s.Copying:
			r.add("sites", warning, "", "start its servers, and wait until perdure site ls shows another state",
				"site %s needs a new copy of cluster %s, so a promotion loses: %s", s.Standby, c.Name, s.Loses)
		case !s.Sync:
			r.add("sites", note, "", "if no confirmed message may be lost, use standby: sync", "cluster %s has standby: async: a promotion loses what site %s lacks", c.Name, s.Standby)
		case s.Leader != "" && !s.Protected:
			r.add("sites", warning, "", "do not promote that site before perdure site ls shows the cluster as protected",
				"site %s does not protect cluster %s now (%s), so a promotion loses: %s", s.Standby, c.Name, s.State, s.Loses)
		}
	}
	for _, d := range e.servers {
		if d.Report.GetSetsUp() {
			r.add("sites", warning, d.Server, "remove the settings that begin with setup_, because the realm needs them no longer",
				"after the loss of its disk, this server would set up a second realm, and confirm messages until the other site calls it")
		}
	}
	for _, c := range e.realm.Clusters {
		if len(c.Sites) > 0 && !e.backsUp() {
			r.add("sites", note, "", backupAdvice, "the standby site of cluster %s is not a backup: deletions reach it too", c.Name)
		}
	}
	given := func(s client.ServerStatus) bool { return slices.Contains(e.given, s.Client) }
	if site := onlySite(e.status, given); site != "" {
		r.add("sites", note, "", "give programs and contexts the addresses of both sites", "this command has only addresses of site %s", site)
	}
	if e.realm.Security != nil {
		for _, issuer := range e.realm.Security.Issuers {
			r.issuer(issuer, e.status)
		}
	}
	if site := onlySite(e.status, func(s client.ServerStatus) bool { return s.Core }); site != "" {
		r.add("sites", note, "", "before you start a server with an empty disk, give --core the servers of perdure realm core",
			"all core servers are in site %s, and a server with an empty disk finds the realm only through --core", site)
	}
}

// issuer checks whether users with tokens can log in after the loss of a site.
func (r *report) issuer(issuer realm.Issuer, s *client.Status) {
	keys, err := url.Parse(cmp.Or(issuer.Keys, issuer.URL))
	if err != nil || !strings.HasPrefix(keys.Scheme, "http") {
		keys = &url.URL{} // each server has the keys in a file
	}
	from, err := url.Parse(issuer.URL)
	if err != nil {
		from = &url.URL{}
	}
	hosts := func(server client.ServerStatus) bool {
		return slices.ContainsFunc([]string{server.Client, server.Peer}, func(address string) bool {
			host, _, _ := net.SplitHostPort(address)
			return host != "" && (host == keys.Hostname() || host == from.Hostname())
		})
	}
	const advice = "run the issuer in both sites, or keep an operator with a password or a certificate"
	if site := onlySite(s, hosts); site != "" {
		r.add("sites", warning, "", advice, "the issuer %s runs on a machine of site %s: without that site, its users cannot promote the other one", usertext.Shown(issuer.URL), site)
		return
	}
	r.add("sites", note, "", advice, "users of the issuer %s can promote a site only if the issuer survives the loss of the other one", usertext.Shown(issuer.URL))
}

// onlySite returns the site of the chosen servers, if they are all in the same one.
func onlySite(s *client.Status, chosen func(client.ServerStatus) bool) string {
	var sites []string
	for _, server := range s.Servers {
		if chosen(server) && !slices.Contains(sites, server.Site) {
			sites = append(sites, server.Site)
		}
	}
	if len(sites) != 1 {
		return ""
	}
	return sites[0]
}
