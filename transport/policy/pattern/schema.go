package pattern

import "github.com/stint-limiter/stint/transport/policy/schema"

// Schema describes a pattern to editors.
var Schema = schema.Named("pattern", schema.Text.Doc(
	"[METHOD ][HOST]/[PATH], as in Go's http.ServeMux. The wildcard {id} matches a segment or part of one, "+
		"{rest...} the rest of the path, and {$} the end of the path. A trailing / matches every path below it. GET,POST /x "+
		"matches both methods, and *.example.com/ every subdomain."))
