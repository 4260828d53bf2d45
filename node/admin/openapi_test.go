package admin

import (
	"reflect"
	"testing"

	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/node/internal/usage/targets"
	"github.com/stint-limiter/stint/node/internal/usage/usagehistory"
	"github.com/stint-limiter/stint/transport/protocol/openapi"
	"github.com/stint-limiter/stint/transport/protocol/openapi/openapitest"
)

// streamedHistory returns a type with the fields that a historyWriter writes.
func streamedHistory() reflect.Type {
	period := flatten(reflect.TypeFor[usagehistory.ResultPeriod](), "Entries", reflect.TypeFor[[]exportedRow]())
	return flatten(reflect.TypeFor[historyTrailer](), "Periods", reflect.SliceOf(period))
}

// flatten returns a struct with the visible fields of another, one of which gets a new type.
func flatten(of reflect.Type, name string, replacement reflect.Type) reflect.Type {
	var fields []reflect.StructField
	for _, field := range reflect.VisibleFields(of) {
		if field.Name == name {
			field.Type = replacement
		}
		if !field.Anonymous {
			fields = append(fields, reflect.StructField{Name: field.Name, Type: field.Type, Tag: field.Tag})
		}
	}
	return reflect.StructOf(fields)
}

// The OpenAPI document has each field that these pages read or write, and no other.
func TestOpenAPIHasEachField(t *testing.T) {
	doc := openapitest.Load(t, openapi.Admin)
	schemas := doc.Components.Schemas
	for name, of := range map[string]reflect.Type{
		"Order": reflect.TypeFor[adminapi.ChangeRequest](), "Told": reflect.TypeFor[adminapi.ChangeResult](), "Record": reflect.TypeFor[overrides.Record](),
		"Push": reflect.TypeFor[adminapi.Push](), "Pushed": reflect.TypeFor[adminapi.Pushed](), "Policies": reflect.TypeFor[adminapi.LastPush](),
		"PushHistory": reflect.TypeFor[adminapi.PushHistory](), "Rollback": reflect.TypeFor[adminapi.Rollback](),
		"Members": reflect.TypeFor[adminapi.Members](),
		"Reach":   reflect.TypeFor[adminapi.Reach](), "Targets": reflect.TypeFor[targets.Report](),
		"Top":         reflect.TypeFor[adminapi.Usage](),
		"Usage":       streamedHistory(),
		"Rules":       reflect.TypeFor[adminapi.Rules](),
		"Explanation": reflect.TypeFor[adminapi.Explanation](),
	} {
		openapitest.Compare(t, name, schemas[name].Value, of)
	}
	openapitest.Compare(t, "NoticeTests.tests", schemas["NoticeTests"].Value.Properties["tests"].Value.Items.Value, reflect.TypeFor[adminapi.WebhookTest]())
	for route, of := range map[[2]string]reflect.Type{ // their schemas have no name
		{"PUT", "/v1/reset"}: reflect.TypeFor[adminapi.Reset](), {"POST", "/v1/forget"}: reflect.TypeFor[adminapi.Forgotten](),
		{"GET", "/v1/regions/differences"}: reflect.TypeFor[adminapi.RegionComparisons](),
		{"PUT", "/v1/links"}:               reflect.TypeFor[adminapi.PortalLink](), {"DELETE", "/v1/links"}: reflect.TypeFor[adminapi.Revoked](),
	} {
		response := doc.Paths.Find(route[1]).GetOperation(route[0]).Responses.Status(200).Value
		openapitest.Compare(t, of.Name(), response.Content.Get("application/json").Schema.Value, of)
	}
}
