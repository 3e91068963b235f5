//go:build deploy && linux

package deploycheck

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// plainManifests returns the files that deploy/kubernetes/kustomization.yaml lists.
func plainManifests(t *testing.T) []string {
	return readYAML[struct{ Resources []string }](t, "kubernetes/kustomization.yaml")[0].Resources
}

func TestManifestsFollowTheChart(t *testing.T) {
	needPrograms(t, "helm")
	dir := t.TempDir()
	run(t, filepath.Join(root, "deploy/helm/manifests.sh"), dir)
	for _, name := range plainManifests(t) {
		if read(t, dir, name) != read(t, root, "deploy/kubernetes", name) {
			t.Errorf("deploy/kubernetes/%s differs from the chart; run make manifests", name)
		}
	}
}

func TestKubernetes(t *testing.T) {
	t.Parallel()
	k := newKubelet(t, 3)
	for range 2 { // the second run renews the certificates
		k.runCertificatesScript("perdure-tls")
	}
	var manifest string
	for _, name := range plainManifests(t) {
		manifest += "---\n" + read(t, root, "deploy/kubernetes", name)
	}
	k.apply(manifest)
	if _, ok := k.pods[0].env["PERDURE_LISTEN_AMQP_API"]; ok {
		t.Error("release 0.4.0 would not start with these variables, so there is no way back")
	}
	k.login = []string{"PERDURE_CLIENT_TLS_DIR=" + filepath.Join(k.dir, "tls/admin")}
	k.operator("realm", "apply", filepath.Join(root, "deploy/kubernetes/realm.yaml"))
	perdure := client(func(args ...string) string { return output(t, k.application(args...)) })
	perdure("pub", "default", "before the update")

	// The metrics and all APIs demand a certificate.
	for _, route := range []string{"7402/metrics", "7402/api/v1/status", "7403/v1/endpoints/default/messages"} {
		if _, err := get("https://" + k.pods[0].address + ":" + route); err == nil || !strings.Contains(err.Error(), "401 Unauthorized") {
			t.Errorf("%s without a certificate: %v", route, err)
		}
	}
	t.Run("AMQP", func(t *testing.T) {
		needPika(t)
		guest := k.network.pika("put", "amqps://guest:guest@"+k.service(), "refused")
		guest.Env = append(os.Environ(), "SSL_CERT_FILE="+filepath.Join(k.dir, "tls/ca.crt"))
		failsWith(t, guest, "ACCESS_REFUSED")
	})

	k.apply(manifest)
	perdure.expect(t, "before the update")

	// A suspension must not make the kubelet restart the pods.
	perdure("cluster", "suspend", "main")
	for _, pod := range k.pods {
		check(t, k.container().ask(k.container().LivenessProbe, pod))
	}
	perdure("cluster", "resume", "main")
	perdure("pub", "default", "before the failure")

	// All pods fail at once, and return at other addresses.
	for _, pod := range k.pods {
		pod.kill(t)
	}
	for _, pod := range k.pods {
		k.schedule(pod)
	}
	k.awaitProbes()
	perdure.expect(t, "before the failure")
}
