package table

import (
	"encoding/json"
	"slices"
	"strconv"
)

// This file reads the object that an API puts around its rows, and what that says about further pages:
//
//	{"count": 250, "next": "https://app.example.com/customers?page=2", "results": [...]}
//
// There is no standard for it, so fields are recognized by their usual names, as [Fold] writes them.

var (
	// contentFields have the rows, or an object around them.
	contentFields = append([]string{"value", "content", "embedded", "response"}, envelopeFields...)
	// metaFields describe the response. A list in one of them does not have the rows.
	metaFields = []string{
		"meta", "metadata", "responsemetadata", "links", "link", "pagination", "paginator", "paging", "page", "pages", "pageinfo",
		"pageable", "sort", "cursor", "cursors", "info", "resultinfo", "hydraview", "view", "errors", "warnings", "messages", "details",
	}
	// nextFields have a link to the next page, or else its number or cursor.
	nextFields = []string{
		"next", "nextlink", "nexturl", "nexturi", "nexthref", "nextpage", "nextpageurl", "nextpageuri", "nextpagelink", "nextrecordsurl",
		"odatanextlink", "hydranext",
	}
	cursorFields = []string{
		"nextcursor", "nexttoken", "nextpagetoken", "nextoffset", "nextmarker", "continuation", "continuationtoken", "lastevaluatedkey",
	}
	moreFields  = []string{"hasmore", "hasmorepages", "hasnext", "hasnextpage", "more", "truncated", "istruncated"}
	lastFields  = []string{"last", "islast", "islastpage", "done"}
	totalFields = []string{
		"count", "total", "totalcount", "totalitems", "totalelements", "totalresults", "totalrecords", "totalrows", "totalentries",
		"totalsize", "totaldocs", "odatacount", "hydratotalitems",
	}
	pagesFields = []string{"pages", "totalpages", "pagecount", "numpages", "lastpage"}
)

func isOneOf(name string, fields []string) bool { return slices.Contains(fields, Fold(name)) }

// An envelope is an object around rows.
type envelope struct {
	rows json.RawMessage // a list or a map; nil if it is not clear which field has them
	// scopes has the objects around the rows, whose other fields may describe the pages.
	scopes []json.RawMessage
}

// maxScopeFields is the most fields of an envelope. A larger object is a map of callers.
const maxScopeFields = 32

// A field is a member of an object.
type field struct {
	name  string
	value json.RawMessage
}

// fewFields returns the fields of a value, or nil unless it is an object of the size of an envelope.
func fewFields(value json.RawMessage) (fields []field) {
	if value[0] != '{' {
		return nil
	}
	for name, inner := range fieldsOf(value) {
		if len(fields) == maxScopeFields {
			return nil
		}
		fields = append(fields, field{name, inner})
	}
	return fields
}

// envelopeOf returns the envelope that an object is. ok is false for any other object, such as a map in which
// a caller may be named "next".
func envelopeOf(object json.RawMessage, depth int) (e envelope, ok bool) {
	const maxDepth = 3
	var lists, objects []field
	for _, f := range fewFields(object) {
		switch {
		case isOneOf(f.name, metaFields) || isOneOf(f.name, nextFields) || isOneOf(f.name, cursorFields):
		case f.value[0] == '[':
			lists = append(lists, f)
		case f.value[0] == '{':
			objects = append(objects, f)
		}
	}
	scopes := []json.RawMessage{object}
	if rows := onlyRows(lists); rows != nil && (firstKind(rows) == '{' || !slices.ContainsFunc(objects, isContent)) {
		return envelope{rows, scopes}, true
	}
	for _, f := range objects {
		if depth == maxDepth || (!isContent(f) && len(objects) > 1) {
			continue
		}
		if inner, ok := envelopeOf(f.value, depth+1); ok {
			inner.scopes = append(inner.scopes, object)
			return inner, true
		}
		if isContent(f) {
			return envelope{f.value, scopes}, true
		}
	}
	return envelope{scopes: scopes}, len(lists) > 0
}

func isContent(f field) bool { return isOneOf(f.name, contentFields) }

// onlyRows returns the one list that can have the rows, or nil.
func onlyRows(lists []field) json.RawMessage {
	hasObjects := func(f field) bool { return firstKind(f.value) == '{' }
	isAny := func(field) bool { return true }
	for _, fits := range []func(field) bool{hasObjects, isContent, isAny} {
		at := slices.IndexFunc(lists, fits)
		switch {
		case at < 0:
		case slices.ContainsFunc(lists[at+1:], fits):
			return nil
		default:
			return lists[at].value
		}
	}
	return nil
}

// readScope adds what the fields of an object say about the pages.
func (p *Paging) readScope(object json.RawMessage, depth int) {
	const maxDepth = 3
	for _, f := range fewFields(object) {
		text := scalarOf(f.value)
		number, notNumber := strconv.Atoi(text)
		sign := "the field " + f.name
		switch {
		case isOneOf(f.name, nextFields):
			p.namesNext = true
			p.AddNext(sign, targetOf(f.value))
		case isOneOf(f.name, cursorFields):
			p.namesNext = true
			p.AddCursor(sign, targetOf(f.value))
		case Fold(f.name) == "cursor" && text != "":
			p.cursor = text
		case Fold(f.name) == "offset" && notNumber != nil: // a number is where this page begins
			p.AddCursor(sign, text)
		case isOneOf(f.name, moreFields) && text == "true", isOneOf(f.name, lastFields) && text == "false":
			p.More = sign
		case isOneOf(f.name, moreFields) && text == "false":
			p.isLast = true
		case isOneOf(f.name, totalFields) && notNumber == nil:
			p.Rows.Add(sign, number)
		case isOneOf(f.name, pagesFields) && notNumber == nil:
			p.Pages.Add(sign, number)
		case isOneOf(f.name, metaFields) && f.value[0] == '[':
			p.readLinks(sign, f.value)
		case isOneOf(f.name, metaFields) && depth < maxDepth:
			p.readScope(f.value, depth+1)
		}
	}
}

// readLinks reads a list such as [{"rel": "next", "href": "/customers?page=2"}].
func (p *Paging) readLinks(sign string, list json.RawMessage) {
	isNext := func(f field) bool { return (f.name == "rel" || f.name == "relation") && scalarOf(f.value) == "next" }
	for link := range itemsOf(list) {
		if slices.ContainsFunc(fewFields(link), isNext) {
			p.AddNext(sign, targetOf(link))
		}
	}
}

// targetOf returns the link, the number or the cursor in a value, or "" if it has none.
func targetOf(value json.RawMessage) string {
	fields := fewFields(value)
	for _, f := range fields {
		if isOneOf(f.name, []string{"href", "url", "uri", "link"}) {
			return scalarOf(f.value)
		}
	}
	if slices.ContainsFunc(fields, func(f field) bool { return f.value[0] != 'n' }) {
		return "an object"
	}
	return scalarOf(value)
}

// scalarOf returns the text of a string, a number or a boolean, and otherwise "".
func scalarOf(value json.RawMessage) string {
	switch value[0] {
	case '"':
		return unquote(value)
	case '[', '{', 'n':
		return ""
	}
	return string(value)
}
