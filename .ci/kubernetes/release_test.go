package kubernetes

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/ci/kubernetes/relay"
)

// values are those of a chart.
type values = map[string]any

// A release is the Helm release "stint" in a namespace of its own, beside a client and a backend.
type release struct {
	mode      string
	namespace string
	chart     string
	values    values        // what the next install or upgrade passes
	replicas  int           // how many pods awaitSettled expects
	client    *relay.Client // in the client's pod
	api       *relay.Client // beside the API server

	checkToken, adminToken string // set by readTokens
}

// The nodes and Kubernetes share a few cores, so a node may stall for longer than the default allows.
const (
	patience            = 20
	replicationInterval = patience * 50 * time.Millisecond
)

// sideNode has the client and the backend. The tests never take it away.
const sideNode = "node1"

// The client has a CPU request, because it would report timeouts if it starved.
const sideObjects = `
apiVersion: v1
kind: Pod
metadata: { name: client, labels: { app: client } }
spec:
  nodeName: ` + sideNode + `
  terminationGracePeriodSeconds: 1
  securityContext: { runAsNonRoot: true, seccompProfile: { type: RuntimeDefault } }
  containers:
    - name: client
      image: ` + podImage + `
      args: [backend]
      resources: { requests: { cpu: 200m } }
      securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
---
apiVersion: v1
kind: Service
metadata: { name: backend }
spec:
  selector: { app: client }
  ports: [{ port: 3000 }]
`

// newReleases prepares a release for each of -modes.
func newReleases(t *testing.T) (releases []*release) {
	t.Helper()
	for mode := range strings.SplitSeq(*modes, ",") {
		releases = append(releases, newRelease(t, mode))
	}
	return releases
}

// newRelease prepares a release, and starts its client and backend.
func newRelease(t *testing.T, mode string) *release {
	t.Helper()
	r := newReleaseWithoutClient(t, mode)
	await(t, "the default ServiceAccount", func() error { return r.get("serviceaccounts/default", new(any)) })
	r.apply(t, sideObjects)
	await(t, "the client", func() error {
		var client pod
		if err := r.get("pods/client", &client); err != nil || !client.isReady() {
			return fmt.Errorf("the pod is %+v (%v), want it ready", client, err)
		}
		return nil
	})
	// Over a WebSocket, kubectl gives up when the API server stalls for a minute.
	r.client = relay.NewClient(start(t, "env", "KUBECTL_REMOTE_COMMAND_WEBSOCKETS=false",
		"kubectl", "--namespace", r.namespace, "exec", "-i", "client", "--", "/testpod", "relay"))
	return r
}

// newReleaseWithoutClient prepares a release in a namespace that enforces the Pod Security Standard "restricted".
func newReleaseWithoutClient(t *testing.T, mode string) *release {
	t.Helper()
	r := &release{mode: mode, namespace: mode + "-" + strings.ToLower(rand.Text()[:5]), chart: currentChart, replicas: 3}
	r.values = values{
		"mode":          mode,
		"image":         values{"repository": stintImage, "tag": "current"},
		"settings":      values{"patience": patience},
		"networkPolicy": values{"adminFrom": []values{{"podSelector": values{"matchLabels": values{"app": "client"}}}}},
	}
	if mode == "proxy" {
		r.values["proxy"] = values{"backends": []string{"http://backend:3000"}}
		r.values["policies"] = values{"api": ledgerPolicy}
	}
	run(t, fmt.Sprintf(`{"apiVersion": "v1", "kind": "Namespace",
		"metadata": {"name": %q, "labels": {"pod-security.kubernetes.io/enforce": "restricted"}}}`, r.namespace), "kubectl", "create", "-f", "-")
	t.Cleanup(func() {
		if t.Failed() {
			r.saveLogs(t)
		}
		run(t, "", "kubectl", "delete", "namespace", r.namespace, "--wait=false")
	})
	r.api = relay.NewClient(start(t, "/input/testpod", "relay"))
	return r
}

// get reads an object or a list of the core API group in the release's namespace.
func (r *release) get(path string, object any) error {
	return decodeResponse(r.api.Do(relay.Request{URL: "http://127.0.0.1:8001/api/v1/namespaces/" + r.namespace + "/" + path, Pool: "api"}), object)
}

func decodeResponse(response relay.Response, body any) error {
	if response.Status != http.StatusOK {
		return fmt.Errorf("got the response %+v, want 200", response)
	}
	return json.Unmarshal([]byte(response.Body), body)
}

// saveLogs keeps what explains a failure. The nodes' directories also have the logs of replaced pods for a while.
func (r *release) saveLogs(t *testing.T) {
	try("", "bash", "-c", `{
		kubectl --namespace "$0" get pods,events --output=wide
		tail -n 200 /state/node*/log/pods/"$0"_*/*/*.log
	} &> "/logs/$0.log"`, r.namespace)
	t.Logf("the pods, events and logs are in out/kubernetes/%s.log", r.namespace)
}

func (r *release) kubectl(t *testing.T, args ...string) string {
	t.Helper()
	return run(t, "", append([]string{"kubectl", "--namespace", r.namespace}, args...)...)
}

func (r *release) apply(t *testing.T, objects string) {
	t.Helper()
	run(t, objects, "kubectl", "--namespace", r.namespace, "apply", "-f", "-")
}

func (r *release) helm(t *testing.T, args ...string) string {
	t.Helper()
	return run(t, "", append([]string{"helm", "--namespace", r.namespace}, args...)...)
}

// tryChart runs a command of Helm that takes the chart and its values.
func (r *release) tryChart(command string, flags ...string) (string, error) {
	text, err := json.Marshal(r.values)
	if err != nil {
		return "", err
	}
	// The API server validates the objects anyway. Helm would first parse its whole OpenAPI document.
	args := []string{"helm", "--namespace", r.namespace, command, "stint", r.chart, "--values=-", "--disable-openapi-validation"}
	return try(string(text), append(args, flags...)...)
}

// upgrade installs or upgrades the release, and waits as `helm upgrade --wait` does.
func (r *release) upgrade(t *testing.T, flags ...string) {
	t.Helper()
	if _, err := r.tryChart("upgrade", append(flags, "--install", "--wait", helmTimeout)...); err != nil {
		t.Fatal(err)
	}
}

// readTokens reads the generated tokens.
func (r *release) readTokens(t *testing.T) {
	t.Helper()
	for owner, token := range map[string]*string{"api": &r.checkToken, "ops": &r.adminToken} {
		var secret struct{ Data struct{ Token []byte } }
		if err := r.get("secrets/stint-token-"+owner, &secret); err != nil {
			t.Fatal(err)
		}
		*token = string(secret.Data.Token)
	}
}

// awaitPods waits until there are r.replicas pods, and all are ready.
func (r *release) awaitPods(t *testing.T) {
	t.Helper()
	await(t, "ready pods", func() error {
		pods := r.pods(t)
		if len(pods) != r.replicas || slices.ContainsFunc(pods, func(p pod) bool { return !p.isReady() }) {
			return fmt.Errorf("the pods are %+v, want %d ready ones", pods, r.replicas)
		}
		return nil
	})
}

func (r *release) getAdmin(p pod, path string) relay.Response {
	return r.client.Do(relay.Request{URL: "http://" + p.Status.PodIP + ":7073" + path, Header: http.Header{"Authorization": {"Bearer " + r.adminToken}}})
}

var replicationLag = regexp.MustCompile(`(?m)^stint_backup_lag_seconds (\S+)$`)

// awaitReplication waits until the hits so far are replicated. A settled cluster may lack the latest ones.
func (r *release) awaitReplication(t *testing.T) {
	t.Helper()
	began := time.Now()
	for _, p := range r.pods(t) {
		await(t, "the replication at "+p.Metadata.Name, func() error {
			age := time.Since(began) - 2*replicationInterval // the metric itself may be that old
			response := r.getAdmin(p, "/metrics")
			match := replicationLag.FindStringSubmatch(response.Body)
			if match == nil {
				return fmt.Errorf("/metrics has no replication lag: %d %s", response.Status, response.Error)
			}
			if lag, err := strconv.ParseFloat(match[1], 64); err != nil || lag >= age.Seconds() {
				return fmt.Errorf("the lag is %s s, want less than %v", match[1], age)
			}
			return nil
		})
	}
}

// awaitSettled waits until the pods form one cluster, in which every counter is replicated.
func (r *release) awaitSettled(t *testing.T) {
	t.Helper()
	r.awaitPods(t)
	first := r.pods(t)[0]
	if r.replicas == 1 { // it has nowhere to replicate to
		r.awaitClusterOfOne(t, first)
		return
	}
	get := func(path string, body any) error { return decodeResponse(r.getAdmin(first, path), body) }
	await(t, "a settled cluster", func() error {
		type member struct{ Name, State string }
		var view struct{ Members []member }
		var top struct{ Unsettled []string }
		if err := errors.Join(get("/v1/members", &view), get("/v1/top", &top)); err != nil {
			return err
		}
		alive := slices.DeleteFunc(view.Members, func(m member) bool { return m.State != "alive" })
		if len(alive) != r.replicas || len(top.Unsettled) > 0 {
			return fmt.Errorf("%v are alive and unsettled because %q, want %d settled members", alive, top.Unsettled, r.replicas)
		}
		return nil
	})
}

// awaitClusterOfOne waits until a pod counts itself as the whole cluster, so that it decides under any on_split.
func (r *release) awaitClusterOfOne(t *testing.T, p pod) {
	t.Helper()
	await(t, "a cluster of one", func() error {
		response := r.getAdmin(p, "/metrics")
		for _, want := range []string{
			`stint_split_members{which="visible"} 1`, `stint_split_members{which="whole"} 1`, `stint_cluster_warning{cause="missing-members"} 0`,
		} {
			if !strings.Contains(response.Body, want+"\n") {
				return fmt.Errorf("/metrics lacks %s, and /readyz says %+v", want, r.getAdmin(p, "/readyz?verbose"))
			}
		}
		return nil
	})
}
