//go:build deploy && chartupgrade && linux

package deploycheck

import (
	"path/filepath"
	"strings"
	"testing"
)

// firstChart is the commit of release 0.5.0, the first with a chart. Its selectors and claims bind all later charts.
const firstChart = "6c8370e0"

// TestChartUpgrade installs the first chart at a real API server, upgrades it to that of the checkout, and goes back.
func TestChartUpgrade(t *testing.T) {
	a := startAPIServer(t)
	dir := t.TempDir()
	run(t, "git", "-C", root, "archive", "--output", dir+"/old.tar", firstChart, "deploy", "tools/deploycheck/testdata")
	run(t, "tar", "-C", dir, "-xf", dir+"/old.tar")
	const values = "tools/deploycheck/testdata/values.yaml"
	oldChart, newChart := filepath.Join(dir, "deploy/helm/perdure"), filepath.Join(root, "deploy/helm/perdure")
	const usual = "--set=commonLabels.team=shop,resources.limits.cpu=4"
	const ownCA = "--set=extraEnv[0].name=PERDURE_CLIENT_TLS_CA,extraEnv[0].value=/run/tls/ca.crt"

	for space, c := range map[string]struct{ install, upgrade []string }{
		"defaults":    {[]string{withPassword}, []string{withPassword}},
		"reused":      {[]string{withPassword, ownCA}, []string{"--reuse-values"}}, // these values lack the new defaults
		"client-side": {[]string{withPassword, "--server-side=false"}, []string{withPassword, usual, "--server-side=false"}},
		"everything":  {[]string{"-f", filepath.Join(dir, values)}, []string{"-f", filepath.Join(root, values)}},
	} {
		t.Run("helm "+space, func(t *testing.T) {
			helm := func(chart string, flags []string) {
				output(t, a.command("helm", append([]string{"upgrade", "--install", "mq", chart, "-n", space}, flags...)...))
			}
			a.restrict(t, space)
			helm(oldChart, c.install)
			a.keepsIdentity(t, space, func() { helm(newChart, c.upgrade) })
			contains(t, output(t, a.command("kubectl", "-n", space, "get", "statefulset", "-l", "app.kubernetes.io/instance=mq")), "0/")
			a.keepsIdentity(t, space, func() { output(t, a.command("helm", "rollback", "mq", "-n", space)) })
		})
	}

	// Argo CD renders the chart, applies it, and compares the result with the text.
	for space, flag := range map[string]string{"applied": "--server-side=false", "server-side": "--server-side"} {
		t.Run("kubectl "+space, func(t *testing.T) {
			render := func(chart string, flags ...string) string {
				return output(t, a.command("helm", append([]string{"template", "mq", chart, "-n", space, withPassword}, flags...)...))
			}
			a.restrict(t, space)
			output(t, a.apply(space, render(oldChart), flag))
			manifest := render(newChart, usual)
			a.keepsIdentity(t, space, func() { output(t, a.apply(space, manifest, flag)) })
			diff := a.command("kubectl", "diff", "-n", space, flag, "-f", "-")
			diff.Stdin = strings.NewReader(manifest)
			output(t, diff)
		})
	}
}

// keepsIdentity checks that a change replaces no object, and leaves all selectors and the claims as they are.
func (a apiServer) keepsIdentity(t *testing.T, space string, change func()) {
	t.Helper()
	identity := func() string {
		return output(t, a.command("kubectl", "-n", space, "get", "statefulset,service,pdb,networkpolicy,podmonitors", "-o",
			`jsonpath={range .items[*]}{.kind} {.metadata.uid} {.spec.selector} {.spec.podSelector} {.spec.volumeClaimTemplates}{"\n"}{end}`))
	}
	before := identity()
	contains(t, before, "ReadWriteOnce")
	change()
	if after := identity(); after != before {
		t.Errorf("the objects were:\n%s\nand are:\n%s", before, after)
	}
}
