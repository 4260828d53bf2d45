package envoyimport_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/envoyimport"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

const (
	theService = "name: ratelimit, image: envoyproxy/ratelimit:master"
	shadowOn   = `env: [{ name: SHADOW_MODE, value: "true" }]`

	enforced   = "limits: 5/30d fixed_window }"
	shadowed   = "limits: 5/30d fixed_window, shadow: true }"
	byCalendar = "limits: 5/month fixed_window }"

	shadowNote = "note: SHADOW_MODE is imported"
	monthNote  = "note: a month is imported as 30 days"
)

func limitPer(unit string) string {
	return "domain: edge\ndescriptors:\n  - key: user\n    rate_limit: { unit: " + unit + ", requests_per_unit: 5 }\n"
}

// deploymentOf returns a Deployment. Each container is given as the fields of a map in flow style.
func deploymentOf(containers ...string) string {
	return "---\napiVersion: apps/v1\nkind: Deployment\nmetadata: { name: limiter, namespace: edge }\nspec:\n  template:\n    spec:\n" +
		"      containers: [{ " + strings.Join(containers, " }, { ") + " }]\n"
}

func serviceWith(fields string) string { return deploymentOf(theService + ", " + fields) }

func serviceSetting(name, value string) string {
	return serviceWith(fmt.Sprintf("env: [{ name: %s, value: %q }]", name, value))
}

func object(kind, name, fields string) string {
	return "---\napiVersion: v1\nkind: " + kind + "\nmetadata: { name: " + name + " }\n" + fields + "\n"
}

func composeWith(fields string) string {
	return "services:\n  redis: { image: redis }\n  limiter: { image: envoyproxy/ratelimit, " + fields + " }\n"
}

// wantImport imports files. The policy must contain rule, and each problem the text at its position.
func wantImport(t *testing.T, texts []string, domain, rule string, problems ...string) {
	t.Helper()
	var files []yamlfile.File
	for i, text := range texts {
		files = append(files, yamlfile.File{Name: fmt.Sprintf("%d.yaml", i), Src: []byte(text)})
	}
	out, ps := envoyimport.Envoy(files, domain)
	if !strings.Contains(string(out), rule) {
		t.Errorf("imported\n%s\nwant %s", out, rule)
	}
	says := func(p yamlfile.Problem, want string) bool {
		return strings.Contains(policytest.ProblemsText(yamlfile.Problems{p}), want)
	}
	if !slices.EqualFunc(ps, problems, says) {
		t.Errorf("problems:\n%s\nwant %q", policytest.ProblemsText(ps), problems)
	}
	if _, ps := policy.ParseAt(policytest.Day, "p.yaml", out); ps.Err() || ps.Count(yamlfile.Warning) > 0 {
		t.Errorf("the policy has problems: %s", policytest.ProblemsText(ps))
	}
}

func TestImportFindsTheSettings(t *testing.T) {
	const (
		fromMap    = "envFrom: [{ configMapRef: { name: vars } }]"
		keyOfMap   = "env: [{ name: SHADOW_MODE, valueFrom: { configMapKeyRef: { name: vars, key: dry } } }]"
		shadowData = `data: { SHADOW_MODE: "true" }`
	)
	shadowMap := object("ConfigMap", "vars", shadowData)
	for name, c := range map[string]struct {
		files         []string
		rule, problem string
	}{
		"a calendar month": {[]string{serviceSetting("USE_CALENDAR_MONTH_RATE_LIMIT", "true")}, byCalendar, ""},
		"env":              {[]string{serviceWith(shadowOn)}, shadowed, shadowNote},
		"envFrom":          {[]string{serviceWith(fromMap), shadowMap}, shadowed, shadowNote},
		"its namespace": {
			[]string{serviceWith(fromMap) + object("ConfigMap", "vars, namespace: edge", shadowData) + object("ConfigMap", "vars", "data: {}")},
			shadowed, shadowNote,
		},
		"a prefix": {
			[]string{serviceWith("envFrom: [{ prefix: SHADOW_, configMapRef: { name: vars } }]") + object("ConfigMap", "vars", `data: { MODE: "1" }`)},
			shadowed, shadowNote,
		},
		"valueFrom":  {[]string{object("ConfigMap", "vars", `data: { dry: "true" }`) + serviceWith(keyOfMap)}, shadowed, shadowNote},
		"a Secret":   {[]string{serviceWith("envFrom: [{ secretRef: { name: vars } }]") + object("Secret", "vars", "data: { SHADOW_MODE: dHJ1ZQ== }")}, shadowed, shadowNote},
		"stringData": {[]string{serviceWith(strings.Replace(keyOfMap, "configMap", "secret", 1)) + object("Secret", "vars", "stringData: { dry: t }")}, shadowed, shadowNote},
		"a variable": {[]string{serviceWith(`env: [{ name: DRY, value: "true" }, { name: SHADOW_MODE, value: $(DRY) }]`)}, shadowed, shadowNote},
		"a list of kubectl": {
			[]string{`{"apiVersion":"v1","kind":"List","items":[{"kind":"ConfigMap","metadata":{"name":"vars"},"data":{"SHADOW_MODE":"true"}},` +
				`{"kind":"Pod","spec":{"containers":[{"image":"envoyproxy/ratelimit","envFrom":[{"configMapRef":{"name":"vars"}}]}]}}]}`},
			shadowed, shadowNote,
		},
		"a sidecar": {
			[]string{deploymentOf("image: app") + "      initContainers: [{ restartPolicy: Always, " + theService + ", " + shadowOn + " }]"},
			shadowed, shadowNote,
		},
		"a patch":          {[]string{deploymentOf("name: ratelimit, " + shadowOn), serviceSetting("SHADOW_MODE", "false")}, shadowed, shadowNote},
		"a mirrored image": {[]string{deploymentOf(`image: "mirror.example:5000/envoy-ratelimit@sha256:ab", ` + shadowOn)}, shadowed, shadowNote},
		"its command":      {[]string{deploymentOf("image: rls, command: [/bin/ratelimit], " + shadowOn)}, shadowed, shadowNote},
		"its variables": {
			[]string{deploymentOf(`image: rls, env: [{ name: REDIS_SOCKET_TYPE, value: tcp }, { name: SHADOW_MODE, value: "true" }]`)},
			shadowed, shadowNote,
		},
		"a list of Compose":   {[]string{composeWith("environment: [SHADOW_MODE=true]")}, shadowed, shadowNote},
		"a map of Compose":    {[]string{composeWith("environment: { SHADOW_MODE: true }")}, shadowed, shadowNote},
		"a merge of Compose":  {[]string{"x-vars: &vars { SHADOW_MODE: true }\n" + composeWith("environment: { <<: *vars, PORT: 80 }")}, shadowed, shadowNote},
		"Compose's overrides": {[]string{composeWith("init: true"), "services: { limiter: { environment: [SHADOW_MODE=1] } }"}, shadowed, shadowNote},

		// What only looks like shadow mode.
		"no settings":          {[]string{deploymentOf(theService)}, enforced, ""},
		"another container":    {[]string{deploymentOf(theService, "name: app, image: ratelimit/app, "+shadowOn)}, enforced, ""},
		"its exporter":         {[]string{deploymentOf(theService, "name: ratelimit-stats, image: ratelimit-exporter, "+shadowOn)}, enforced, ""},
		"an unused ConfigMap":  {[]string{deploymentOf(theService) + shadowMap}, enforced, ""},
		"env before envFrom":   {[]string{serviceWith(fromMap+`, env: [{ name: SHADOW_MODE, value: "false" }]`) + shadowMap}, enforced, ""},
		"an optional key":      {[]string{serviceWith(strings.Replace(keyOfMap, "key: dry", "key: dry, optional: true", 1)) + shadowMap}, enforced, ""},
		"another prefix":       {[]string{serviceWith("envFrom: [{ prefix: OTEL_, configMapRef: { name: vars } }]")}, enforced, ""},
		"a password":           {[]string{serviceWith("env: [{ name: REDIS_AUTH, valueFrom: { secretKeyRef: { name: redis, key: password } } }]")}, enforced, ""},
		"a replaced merge":     {[]string{"x-vars: &vars { SHADOW_MODE: true }\n" + composeWith("environment: { SHADOW_MODE: false, <<: *vars }")}, enforced, ""},
		"another one's source": {[]string{deploymentOf(theService, "name: app, image: app, "+fromMap)}, enforced, ""},

		// What cannot be determined.
		"a missing ConfigMap": {[]string{serviceWith(keyOfMap)}, enforced, `warning: SHADOW_MODE is not imported: its value is in ConfigMap "vars", which is not in the input`},
		"a missing key":       {[]string{serviceWith(keyOfMap) + shadowMap}, enforced, `warning: SHADOW_MODE is not imported: its value is missing from ConfigMap "vars"`},
		"a missing envFrom":   {[]string{serviceWith(fromMap)}, enforced, `warning: the variables of ConfigMap "vars" are not in the input`},
		"another namespace":   {[]string{serviceWith(fromMap) + object("ConfigMap", "vars, namespace: test", shadowData)}, enforced, "warning: the variables of ConfigMap"},
		"a missing Secret":    {[]string{serviceWith("envFrom: [{ secretRef: { name: vars } }]") + shadowMap}, enforced, `note: the variables of Secret "vars"`},
		"a field of the pod":  {[]string{serviceWith("env: [{ name: SHADOW_MODE, valueFrom: { fieldRef: { fieldPath: x } } }]")}, enforced, "is set when the pod starts"},
		"an unknown variable": {[]string{serviceSetting("SHADOW_MODE", "$(DRY)")}, enforced, "its value depends on another variable"},
		"a shell":             {[]string{serviceWith(`command: [sh, -c, "SHADOW_MODE=true /bin/ratelimit"]`)}, enforced, "is set by the container's command"},
		"two that differ":     {[]string{serviceWith(shadowOn), deploymentOf(theService)}, enforced, "warning: SHADOW_MODE is not imported: the containers of the service disagree"},
		"interpolation":       {[]string{composeWith(`environment: ["SHADOW_MODE=${DRY:-true}"]`)}, enforced, "comes from the environment of Compose"},
		"only a name":         {[]string{composeWith("environment: [SHADOW_MODE]")}, enforced, "comes from the environment of Compose"},
		"env_file":            {[]string{composeWith("env_file: limiter.env")}, enforced, "warning: the variables of env_file are not in the input"},
	} {
		t.Run(name, func(t *testing.T) {
			wantImport(t, append(c.files, limitPer("month")), "", c.rule, someOf(c.problem)...)
		})
	}
}

func someOf(problem string) []string {
	if problem == "" {
		return nil
	}
	return []string{problem}
}

func TestImportReadsBooleansAsTheServiceDoes(t *testing.T) {
	files := func(value string) []string {
		return []string{limitPer("MONTH"), serviceSetting("USE_CALENDAR_MONTH_RATE_LIMIT", value)}
	}
	for _, value := range []string{"1", "t", "T", "true", "True", "TRUE"} {
		wantImport(t, files(value), "", byCalendar)
	}
	for _, value := range []string{"0", "f", "F", "false", "False", "FALSE"} {
		wantImport(t, files(value), "", enforced)
	}
	for _, value := range []string{"", "yes", "on", "tRUE", " true"} {
		wantImport(t, files(value), "", enforced, "warning: USE_CALENDAR_MONTH_RATE_LIMIT is not imported: the service does not start with this value")
	}
}

func TestImportNamesTheOtherSettings(t *testing.T) {
	for _, c := range []struct {
		unit, name, value string
		isNamed           bool
	}{
		{"year", "USE_CALENDAR_YEAR_RATE_LIMIT", "true", true},
		{"day", "USE_CALENDAR_YEAR_RATE_LIMIT", "true", false},
		{"year", "YEAR_RATE_LIMIT_START_MONTH", "April", false}, // it has no effect by itself
		{"week", "WEEK_RATE_LIMIT_RESET_DAY", "sunday", true},
		{"week", "WEEK_RATE_LIMIT_RESET_DAY", "MONDAY", false},
		{"day", "WEEK_RATE_LIMIT_RESET_DAY", "Sunday", false},
		{"day", "USE_CALENDAR_MONTH_RATE_LIMIT", "$(UNKNOWN)", false},
		{"day", "QUOTA_MODE", "true", true},
		{"day", "QUOTA_MODE", "false", false},
		{"day", "QUOTA_MODE", "$(UNKNOWN)", true},
		{"day", "CONFIG_TYPE", "GRPC_XDS_SOTW", true},
		{"day", "CONFIG_TYPE", "FILE", false},
		{"day", "LIMIT_RESPONSE_HEADERS_ENABLED", "true", true},
		{"day", "LIMIT_PER_UNIT_HEADERS_ENABLED", "true", true},
		{"day", "LIMIT_REQUEST_HEADERS_ENABLED", "true", true},
		{"day", "RESPONSE_DYNAMIC_METADATA", "true", true},
		{"day", "STOP_CACHE_KEY_INCREMENT_WHEN_OVERLIMIT", "true", false},
	} {
		t.Run(c.name+"="+c.value, func(t *testing.T) {
			var problems []string
			if c.isNamed {
				problems = someOf("warning: " + c.name + " is not imported")
			}
			wantImport(t, []string{limitPer(c.unit), serviceSetting(c.name, c.value)}, "", "fixed_window }", problems...)
		})
	}
}

func TestImportWithoutTheServiceAsksOnlyAboutMonths(t *testing.T) {
	wantImport(t, []string{limitPer("month") + "  - { key: team, rate_limit: { unit: month, requests_per_unit: 9 } }"}, "", enforced, "4:25: "+monthNote)
	wantImport(t, []string{object("ConfigMap", "limits", "data:\n"+inBlock("a.yaml", limitPer("month"))) + deploymentOf("image: app, "+shadowOn)}, "", enforced, monthNote)
	wantImport(t, []string{strings.Replace(limitPer("month"), "5", "0", 1)}, "", "limits: blocked")
	for _, unit := range []string{"day", "week", "year"} {
		wantImport(t, []string{limitPer(unit)}, "", "fixed_window }")
	}
}

func TestImportTakesTheSettingsOfItsDomain(t *testing.T) {
	manifests := ""
	for domain, value := range map[string]string{"edge": "false", "mail": "true"} {
		manifests += object("ConfigMap", domain, "data:\n"+inBlock("a.yaml", strings.Replace(limitPer("month"), "edge", domain, 1)))
		manifests += serviceSetting("SHADOW_MODE", value) + "      volumes: [{ name: limits, configMap: { name: " + domain + " } }]\n"
	}
	wantImport(t, []string{manifests}, "edge", enforced)
	wantImport(t, []string{manifests}, "mail", shadowed, shadowNote)
}

func TestImportNamesTheSettingsInHelmValues(t *testing.T) {
	const named = "warning: SHADOW_MODE is not imported from the values of a Helm chart"
	limits := "config:\n  " + strings.ReplaceAll(limitPer("day")+"    shadow_mode: false\n  - { key: a, shadow_mode: true }", "\n", "\n  ") + "\n"
	for values, problem := range map[string]string{
		"env: { SHADOW_MODE: true }":                                   named,
		`extraEnv: [{ name: SHADOW_MODE, value: "true" }]`:             named,
		"shadowMode: true":                                             named,
		"shadowMode: false":                                            "",
		"app: { image: { repository: app }, env: { SHADOW_MODE: 1 } }": "",
	} {
		wantImport(t, []string{limits + values}, "", "limits: 5/1d fixed_window }", someOf(problem)...)
	}
}

func TestShadowModeCoversEveryLimit(t *testing.T) {
	const routes = `virtual_hosts:
- domains: ['*']
  routes:
  - match: { prefix: /api/ }
    route:
      rate_limits:
      - actions: [{ generic_key: { descriptor_key: user, descriptor_value: all } }]
      - actions: [{ remote_address: {} }]
        limit: { rate_limit: { unit: MONTH, requests_per_unit: 7 } }
`
	both := serviceWith(`env: [{ name: SHADOW_MODE, value: "true" }, { name: USE_CALENDAR_MONTH_RATE_LIMIT, value: "true" }]`)
	for _, rule := range []string{"limits: 5/month fixed_window, shadow: true }", "limits: 7/month fixed_window, shadow: true }"} {
		wantImport(t, []string{limitPer("month"), routes, both}, "", rule, shadowNote)
	}
	wantImport(t, []string{strings.Replace(limitPer("day"), "5", "0", 1), both}, "", "limits: blocked, shadow: true }", shadowNote)
}
