//go:build deploy && linux

package deploycheck

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

const namespace = "shop"

// The parts of the manifests that the test acts on. tools/kubecheck checks them as a whole.
type (
	service struct {
		Metadata struct{ Name string }
		Spec     struct {
			PublishNotReady bool `yaml:"publishNotReadyAddresses"`
		}
	}
	statefulSet struct {
		Metadata struct{ Name string }
		Spec     struct {
			Replicas int
			Service  string `yaml:"serviceName"`
			Policy   string `yaml:"podManagementPolicy"`
			Template struct{ Spec podSpec }
		}
	}
	podSpec struct {
		ServiceLinks *bool `yaml:"enableServiceLinks"`
		Grace        int   `yaml:"terminationGracePeriodSeconds"`
		Security     struct {
			User    int `yaml:"runAsUser"`
			Group   int `yaml:"runAsGroup"`
			FSGroup int `yaml:"fsGroup"`
		} `yaml:"securityContext"`
		Containers []containerSpec
		Volumes    []struct {
			Secret struct {
				Mode os.FileMode `yaml:"defaultMode"`
			}
		}
	}
	containerSpec struct {
		Args []string
		Env  []struct {
			Name, Value string
			From        struct {
				Field struct {
					Path string `yaml:"fieldPath"`
				} `yaml:"fieldRef"`
			} `yaml:"valueFrom"`
		}
		Ports []struct {
			Name   string
			Number int `yaml:"containerPort"`
		}
		Startup   probe `yaml:"startupProbe"`
		Liveness  probe `yaml:"livenessProbe"`
		Readiness probe `yaml:"readinessProbe"`
		Mounts    []struct {
			Name string
			Path string `yaml:"mountPath"`
		} `yaml:"volumeMounts"`
	}
	probe struct {
		Get struct{ Path, Port, Scheme string } `yaml:"httpGet"`
	}
)

// environment resolves the variables of a pod. A value can refer to earlier ones.
func (s containerSpec) environment(pod string) map[string]string {
	env := map[string]string{}
	for _, v := range s.Env {
		env[v.Name] = regexp.MustCompile(`\$\(\w+\)`).ReplaceAllStringFunc(v.Value, func(ref string) string {
			if value, ok := env[ref[2:len(ref)-1]]; ok {
				return value
			}
			return ref
		})
		if path := v.From.Field.Path; path != "" {
			env[v.Name] = map[string]string{"metadata.name": pod, "metadata.namespace": namespace}[path]
		}
	}
	return env
}

// ask runs a probe as the kubelet does: it asks the address of the pod, and trusts any certificate.
func (s containerSpec) ask(p probe, pod *container) error {
	var port int
	for _, declared := range s.Ports {
		if declared.Name == p.Get.Port {
			port = declared.Number
		}
	}
	_, err := get(fmt.Sprintf("%s://%s:%d%s", strings.ToLower(p.Get.Scheme), pod.address, port, p.Get.Path))
	return err
}

// volume makes a directory look like a volume of a pod: root owns it, and fsGroup has access.
func (s podSpec) volume(t *testing.T, dir string, mode os.FileMode) string {
	run(t, "chown", "-R", fmt.Sprint("0:", s.Security.FSGroup), dir)
	run(t, "find", dir, "-type", "f", "-exec", "chmod", fmt.Sprintf("%o", uint32(mode)), "{}", "+")
	run(t, "find", dir, "-type", "d", "-exec", "chmod", "2770", "{}", "+")
	return dir
}

// pods returns the pods of the StatefulSet. secret is the directory with the files of the Secret.
func (set statefulSet) pods(t *testing.T, n *network, m *image, secret string) (pods []*container) {
	spec := set.Spec.Template.Spec
	secret = spec.volume(t, secret, spec.Volumes[0].Secret.Mode)
	for i := range set.Spec.Replicas {
		pod := n.container(t, m, fmt.Sprint(set.Metadata.Name, "-", i))
		pod.user, pod.env = fmt.Sprint(spec.Security.User, ":", spec.Security.Group), spec.Containers[0].environment(pod.name)
		claim := t.TempDir()
		check(t, os.Mkdir(filepath.Join(claim, "lost+found"), 0o700))
		for _, mount := range spec.Containers[0].Mounts {
			pod.mounts[mount.Path] = map[string]string{"data": spec.volume(t, claim, 0), "tls": secret}[mount.Name]
		}
		pods = append(pods, pod)
	}
	return pods
}

func TestKubernetesCanFormARealm(t *testing.T) {
	set := readYAML[statefulSet](t, "kubernetes/statefulset.yaml")[0].Spec
	if set.Policy != "Parallel" {
		t.Error("the second pod would wait until the first is ready, and the first waits for the second")
	}
	if links := set.Template.Spec.ServiceLinks; links == nil || *links {
		t.Error("Kubernetes would add PERDURE_ variables for the Services")
	}
	services := readYAML[service](t, "kubernetes/services.yaml")
	if !slices.ContainsFunc(services, func(s service) bool { return s.Metadata.Name == set.Service }) {
		t.Errorf("there is no Service %s", set.Service)
	}
	for _, s := range services {
		if !s.Spec.PublishNotReady {
			t.Errorf("the Service %s has no pods while the realm forms, or while a cluster is suspended", s.Metadata.Name)
		}
	}
}

func TestKubernetes(t *testing.T) {
	t.Parallel()
	m := theImage(t)
	set := readYAML[statefulSet](t, "kubernetes/statefulset.yaml")[0]
	spec, grace := set.Spec.Template.Spec.Containers[0], time.Duration(set.Spec.Template.Spec.Grace)*time.Second
	dir := t.TempDir()
	for range 2 { // the second run renews the certificates
		script := exec.Command(filepath.Join(root, "deploy/kubernetes/certificates.sh"), namespace, fmt.Sprint(set.Spec.Replicas))
		script.Dir, script.Env = dir, []string{"PATH=" + filepath.Dir(m.program()) + ":" + os.Getenv("PATH")}
		output(t, script)
	}

	n := newNetwork(t, 3)
	pods := set.pods(t, n, m, filepath.Join(dir, "tls/secret"))
	entry := "perdure." + namespace + ".svc"
	// Every start gives a pod another address. The Service for clients leads to the first pod.
	schedule := func(pod *container) {
		names := []string{fmt.Sprintf("%s.%s.%s.svc", pod.name, set.Spec.Service, namespace)}
		if pod == pods[0] {
			names = append(names, entry)
		}
		pod.connect(t, names...)
		pod.start(t, spec.Args...)
	}
	awaitProbes := func(pods ...*container) {
		for _, pod := range pods {
			for _, p := range []probe{spec.Startup, spec.Liveness, spec.Readiness} {
				await(t, func() error { return spec.ask(p, pod) })
			}
		}
	}
	for _, pod := range pods {
		schedule(pod)
	}
	awaitProbes(pods...)

	app := n.container(t, m, "app")
	run(t, "chown", "-R", m.user, filepath.Join(dir, "tls/admin"))
	app.mounts["/run/tls"] = filepath.Join(dir, "tls/admin")
	app.env = map[string]string{"PERDURE_CONNECT": entry + ":7400", "PERDURE_CLIENT_TLS_DIR": "/run/tls"}
	perdure := app.client(t)
	app.apply(t, "kubernetes/realm.yaml")
	perdure("pub", "default", "before the update")

	// The operators' port gives metrics to everyone who reaches it, but not the admin API.
	_, err := get("https://" + pods[0].address + ":7402/metrics")
	check(t, err)
	if _, err := get("https://" + pods[0].address + ":7402/api/v1/status"); err == nil || !strings.Contains(err.Error(), "UNAUTHENTICATED") {
		t.Errorf("the admin API without a certificate: %v", err)
	}
	// The data API is open to all networks, so it must demand a certificate.
	if _, err := get("https://" + pods[0].address + ":7403/v1/endpoints/default/messages"); err == nil || !strings.Contains(err.Error(), "UNAUTHENTICATED") {
		t.Errorf("the data API without a certificate: %v", err)
	}

	for _, pod := range slices.Backward(pods) {
		awaitProbes(pods...)
		pod.stop(t, grace)
		schedule(pod)
	}
	awaitProbes(pods...)
	perdure.expect(t, "before the update")

	// A suspension must not make the kubelet restart the pods.
	perdure("cluster", "suspend", "main")
	for _, pod := range pods {
		check(t, spec.ask(spec.Liveness, pod))
	}
	perdure("cluster", "resume", "main")
	perdure("pub", "default", "before the failure")

	// All pods fail at once, and return at other addresses.
	for _, pod := range pods {
		check(t, pod.cmd.Process.Kill())
		_ = pod.wait() // reports the signal
	}
	for _, pod := range pods {
		schedule(pod)
	}
	awaitProbes(pods...)
	perdure.expect(t, "before the failure")
}
