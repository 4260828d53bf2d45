//go:build e2e

package oracle

import (
	"encoding/csv"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// An answer has the parts of a response or of a command's output that programs rely on.
type answer struct {
	fields map[string]field
	// remark is text for people, such as an error. Its wording may change, so it is not compared.
	remark string
}

type field struct {
	text string
	// perSecond is set if the value is a time or a duration that follows the clock. It says how much the
	// number changes in a second.
	perSecond float64
	number    float64
	// rounding is how far the clock is rounded down for the value.
	rounding time.Duration
	// mayBeNew is set for a member of a JSON object, because a release may add those.
	mayBeNew bool
}

func newAnswer() answer { return answer{fields: map[string]field{}} }

func (a answer) set(name string, value any) { a.fields[name] = field{text: fmt.Sprint(value)} }

func (a answer) status() string { return a.fields["status"].text }

// hasFailed reports whether the node has refused the call as invalid.
func (a answer) hasFailed() bool { return a.status() == "400" }

func (f field) equals(other field, took time.Duration) bool {
	if f.perSecond == 0 || other.perSecond == 0 {
		return f.text == other.text
	}
	return math.Abs(f.number-other.number)/f.perSecond <= (took + f.rounding + time.Second).Seconds()
}

func (a answer) show(name string) string {
	if f, ok := a.fields[name]; ok {
		return strconv.Quote(f.text)
	}
	return "none"
}

func (a answer) showRemark(of *side) string {
	if a.remark == "" {
		return ""
	}
	return fmt.Sprintf("    %s says: %s\n", of, a.shortRemark())
}

func (a answer) shortRemark() string {
	return fmt.Sprintf("%.400s", strings.Join(strings.Fields(a.remark), " "))
}

func (a answer) String() string {
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(a.fields)) {
		if f := a.fields[name]; !f.mayBeNew || strings.HasSuffix(name, "remaining") {
			parts = append(parts, fmt.Sprintf("%s=%.40s", name, f.text))
		}
	}
	if exit, ok := a.fields["exit"]; ok && exit.text != "0" {
		parts = append(parts, a.shortRemark())
	}
	return strings.Join(parts, " ")
}

// valueOf returns the field for a header or a JSON member.
func valueOf(name, text string) field {
	f := field{text: text}
	number, err := strconv.ParseFloat(text, 64)
	switch name = strings.ToLower(name); {
	case err != nil || number == 0:
	case strings.HasSuffix(name, "_ms"):
		f.number, f.perSecond = number, 1000
	case strings.HasSuffix(name, "reset"), strings.HasSuffix(name, "retry-after"):
		f.number, f.perSecond = number, 1
	}
	if at, err := time.Parse(time.RFC3339, text); err == nil {
		f.number, f.perSecond = float64(at.Unix()), 1
	}
	return f
}

// readResponse adds what a client sees, without the headers of the HTTP server itself.
func (a answer) readResponse(status int, headers http.Header, body string) {
	a.set("status", status)
	for name, values := range headers {
		if !slices.Contains([]string{"Date", "Server", "X-Powered-By", "Connection", "Keep-Alive", "Content-Length"}, name) {
			a.fields[name] = valueOf(name, strings.Join(values, ", "))
		}
	}
	a.set("body", body)
}

// ofTheProcess are the JSON members that differ between two runs of the same binary.
var ofTheProcess = []string{"partition", "epoch", "ring", "stamp", "node"}

// readJSON adds each value of a document under its path.
func (a *answer) readJSON(text string) {
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber()
	var document any
	if err := decoder.Decode(&document); err != nil {
		a.set("output", text)
		return
	}
	a.addJSON("", document)
}

func (a *answer) addJSON(path string, value any) {
	switch value := value.(type) {
	case map[string]any:
		for name, member := range value {
			switch {
			case name == "detail":
				a.remark += fmt.Sprint(member)
			case !slices.Contains(ofTheProcess, name):
				a.addJSON(path+"."+name, member)
			}
		}
	case []any:
		a.fields[path+".length"] = field{text: strconv.Itoa(len(value)), mayBeNew: true}
		for i, item := range value {
			a.addJSON(fmt.Sprint(path, ".", i), item)
		}
	default:
		f := valueOf(path, fmt.Sprint(value))
		f.mayBeNew = !strings.Contains(path, ".headers.")
		a.fields[path] = f
	}
}

// simulated matches the results in the output of stint policy try, test, explain and key. The rest is prose.
var simulated = regexp.MustCompile(`(?m)^ *(HTTP/.*|[A-Z][\w-]+: .*|\{.*|# request \d+|\w+=\S+$|key \S+$|\w+ +(yes|no)\b)|got \d+|\d+ (allowed|denied|passed|failed)`)

func (a *answer) readSimulation(text string) {
	for i, line := range simulated.FindAllString(text, -1) {
		a.set(fmt.Sprintf("result %02d", i+1), line)
	}
	a.remark += text
}

// usageCounts are the columns of a usage report that are compared.
var usageCounts = []string{"allowed", "denied", "hits", "error", "hits_error", "would_deny"}

// addUsage adds a row to those of other periods. Which minute has a request depends on the clock.
func (a answer) addUsage(cell func(column string) string) {
	for _, column := range usageCounts {
		if n, _ := strconv.Atoi(cell(column)); n != 0 {
			name := fmt.Sprintf("usage of %s under %s: %s", cell("key"), cell("rule"), column)
			before, _ := strconv.Atoi(a.fields[name].text)
			a.set(name, before+n)
		}
	}
}

// firstGapIs precedes the ID of a gap in a remark, as in the error of --strict.
const firstGapIs = "its first gap is "

func (a *answer) readUsageJSON(text string, withRows bool) {
	var report struct {
		From, To, Detail string
		Complete         bool
		Gaps             []struct{ ID string }
		Periods          []struct{ Entries []map[string]any }
	}
	if err := json.Unmarshal([]byte(text), &report); err != nil || report.From == "" {
		a.remark += text
		return
	}
	for name, text := range map[string]string{"from": report.From, "to": report.To} {
		f := valueOf(name, text)
		f.rounding = time.Minute
		a.fields[name] = f
	}
	a.set("complete", report.Complete)
	if len(report.Gaps) > 0 {
		a.remark += firstGapIs + report.Gaps[0].ID
	}
	if !withRows {
		return
	}
	for _, period := range report.Periods {
		for _, row := range period.Entries {
			a.addUsage(func(column string) string { return fmt.Sprint(row[column]) })
		}
	}
}

func (a answer) readUsageCSV(text string) {
	rows, err := csv.NewReader(strings.NewReader(text)).ReadAll()
	if err != nil {
		a.set("output", text)
		return
	}
	if len(rows) == 0 {
		return
	}
	for i, column := range rows[0] { // programs may count the columns, so new ones go at the end
		a.fields[fmt.Sprint("column ", i+1)] = field{text: column, mayBeNew: true}
	}
	for _, row := range rows[1:] {
		a.addUsage(func(column string) string {
			if i := slices.Index(rows[0], column); i >= 0 {
				return row[i]
			}
			return ""
		})
	}
}
