package envoyimport

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file has the environment variables of envoyproxy/ratelimit that change its limits or its responses. Each one is
// imported or reported.
//
// The others concern listeners, storage, logs, metrics and where the files are, except for two. Stint always behaves as
// if STOP_CACHE_KEY_INCREMENT_WHEN_OVERLIMIT were set, and the import as if MERGE_DOMAIN_CONFIG were.

// A setting is one such variable. It is on if the service then differs from a policy that was imported without it.
type setting struct {
	name  string
	unit  string // it matters only if a limit has this unit; "" means that it always does
	parse func(value string) (isOn, isValid bool)
	// difference says what Stint does instead. It is "" for a setting that is imported.
	difference string
	hint       string
}

var (
	shadowMode    = &setting{name: "SHADOW_MODE", parse: parseBool}
	calendarMonth = &setting{name: "USE_CALENDAR_MONTH_RATE_LIMIT", unit: "month", parse: parseBool}
)

var allSettings = []*setting{
	shadowMode,
	calendarMonth,
	{
		name: "USE_CALENDAR_YEAR_RATE_LIMIT", unit: "year", parse: parseBool,
		difference: "a year has 365 days, and does not begin in January or in YEAR_RATE_LIMIT_START_MONTH",
		hint:       "use a monthly limit if the quota must follow the calendar",
	},
	{
		name: "WEEK_RATE_LIMIT_RESET_DAY", unit: "week", parse: parseWeekday,
		difference: "weeks begin on Monday",
		hint:       "tell callers who rely on the day",
	},
	{
		name: "QUOTA_MODE", parse: parseBool,
		difference: "a request is denied when any limit is exceeded, not only when all are",
		hint:       "add shadow: true to a rule that must not deny",
	},
	{
		name: "CONFIG_TYPE", parse: parseConfigType,
		difference: "the service gets its limits from an xDS server, and Stint from the policy",
		hint:       "check that the imported files have the limits that the xDS server sends",
	},
	{
		name: "LIMIT_RESPONSE_HEADERS_ENABLED", parse: parseBool,
		difference: "responses have only the policy's headers",
		hint:       `headers: { RateLimit-Limit: "${limit}", RateLimit-Remaining: "${remaining}", RateLimit-Reset: "${reset}" }`,
	},
	{
		name: "LIMIT_PER_UNIT_HEADERS_ENABLED", parse: parseBool,
		difference: "responses have only the policy's headers",
		hint:       `headers: { RateLimit-Limit-Minutes: "${limit/1m}", RateLimit-Remaining-Minutes: "${remaining/1m}" }`,
	},
	{
		name: "LIMIT_REQUEST_HEADERS_ENABLED", parse: parseBool,
		difference: "your application gets no rate limit headers with a request",
	},
	{
		name: "RESPONSE_DYNAMIC_METADATA", parse: parseBool,
		difference: "Envoy receives the name of the denying rule as dynamic metadata",
	},
}

// parseBool accepts what the service does: 1, t, T, true, True and TRUE, but neither yes nor an empty value.
func parseBool(value string) (isOn, isValid bool) {
	isOn, err := strconv.ParseBool(value)
	return isOn, err == nil
}

func parseWeekday(value string) (isOn, isValid bool) {
	for day := time.Sunday; day <= time.Saturday; day++ {
		if strings.EqualFold(value, day.String()) {
			return day != time.Monday, true
		}
	}
	return false, false
}

func parseConfigType(value string) (isOn, isValid bool) {
	isOn = value == "GRPC_XDS_SOTW"
	return isOn, isOn || value == "FILE"
}

// settings has what the files say about the settings of the service.
type settings struct {
	services   []environment
	helmValues []variable // only if there are no services
}

func settingsOf(d *deployment, domain string) settings {
	s := settings{services: d.services(domain)}
	if len(s.services) == 0 {
		for _, top := range d.helmValues {
			s.helmValues = append(s.helmValues, helmVariables(top)...)
		}
	}
	return s
}

// isOn reports whether a setting is known to be on in every container of the service.
func (s *settings) isOn(of *setting) bool {
	return len(s.services) > 0 && yamlfile.Every(s.services, func(e *environment) bool {
		isOn, _ := of.parse(e.variables[of.name].value) // an unknown value is never valid
		return isOn
	})
}

// A place is a node in a file.
type place struct {
	*yamlfile.Decoder
	node *yaml.Node
}

// report names the settings that matter and are not imported. firstOfUnit has the units of the limits.
func (s *settings) report(firstOfUnit map[string]place) {
	for _, of := range allSettings {
		if _, hasUnit := firstOfUnit[of.unit]; of.unit != "" && !hasUnit {
			continue
		}
		for _, e := range s.services {
			if v, isSet := e.variables[of.name]; isSet {
				s.reportVariable(of, v)
			}
		}
		for _, v := range s.inHelmValues(of) {
			if isOn, isValid := of.parse(v.value); isOn || !isValid {
				v.at.warn("import the output of helm template", "%s is not imported from the values of a Helm chart", of.name)
			}
		}
	}
	for _, e := range s.services {
		for _, source := range e.unread {
			source.report()
		}
	}
	if s.isOn(shadowMode) {
		at := s.services[0].variables[shadowMode.name].at
		at.doc.At(yamlfile.Note, at.key, "remove shadow: true from a rule to enforce it", "SHADOW_MODE is imported: the rules deny nothing")
	}
	isMonthAssumed := len(s.services) == 0 && len(s.inHelmValues(calendarMonth)) == 0
	if month, hasMonth := firstOfUnit["month"]; hasMonth && isMonthAssumed {
		month.At(yamlfile.Note, month.node, "if the service sets "+calendarMonth.name+", also pass its Deployment, or replace 30d with month",
			"a month is imported as 30 days, which is the service's default")
	}
}

func (s *settings) reportVariable(of *setting, v variable) {
	isOn, isValid := of.parse(v.value)
	switch {
	case v.whyUnknown != "":
		v.at.warn("write the value here, and import again", "%s is not imported: its value %s", of.name, v.whyUnknown)
	case !isValid:
		v.at.warn("import the manifests of the running service", "%s is not imported: the service does not start with this value", of.name)
	case !isOn:
	case of.difference != "":
		v.at.warn(of.hint, "%s is not imported: %s", of.name, of.difference)
	case !s.isOn(of):
		v.at.warn("import the manifests of one service", "%s is not imported: the containers of the service disagree about it", of.name)
	}
}

// inHelmValues returns the values that are named like a setting, as SHADOW_MODE or shadowMode are.
func (s *settings) inHelmValues(of *setting) []variable {
	letters := func(name string) string { return strings.ToUpper(strings.ReplaceAll(name, "_", "")) }
	return slices.DeleteFunc(slices.Clone(s.helmValues), func(v variable) bool { return letters(v.name) != letters(of.name) })
}

func (source unreadSource) report() {
	if !slices.ContainsFunc(allSettings, func(of *setting) bool { return strings.HasPrefix(of.name, source.prefix) }) {
		return
	}
	source.at.doc.At(source.severity, source.at.key, source.hint,
		"the variables of %s are not in the input, and may change limits, as SHADOW_MODE does", source.what)
}
