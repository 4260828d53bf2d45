package scenario

import (
	"encoding/json"
	"reflect"
	"slices"
)

// Shrink returns a scenario that still fails, and from which no step, rule or setting can be
// removed. fails must return false for a scenario whose policy is invalid.
func Shrink(s Scenario, fails func(Scenario) bool) Scenario {
	for shrunk := true; shrunk; {
		shrunk = false
		for i := 0; ; {
			candidate := clone(s)
			edits := simplifications(reflect.ValueOf(&candidate).Elem())
			if i >= len(edits) {
				break
			}
			edits[i]()
			if fails(candidate) {
				s, shrunk = candidate, true
			} else {
				i++
			}
		}
	}
	return s
}

func clone(s Scenario) Scenario {
	var copied Scenario
	encoded, err := json.Marshal(s)
	if err == nil {
		err = json.Unmarshal(encoded, &copied)
	}
	if err != nil {
		panic(err) // a scenario has only plain values
	}
	return copied
}

// optionalFields are the fields, other than flags and lists, that have a meaning when they are zero.
var optionalFields = []string{
	"Domain", "ClientIP", "Denied", "TimeZone", "FailureMode", "OnSplit", "QuotaPage", "Notify", "IPv6Prefix",
	"WhenCEL", "Replaces", "EnvoyName", "Cost", "Outcomes", "Delay", "Default", "Max", "Answer", "Until", "Burst",
	"Algorithm", "Origin", "Body", "For", "Node", "RenewsOn", "CustomerPage", "Fair", "Weight", "Certificate", "Page",
	"Regions",
}

// indivisibleFields are the lists that lose their meaning with an element.
var indivisibleFields = []string{"Columns", "Rows", "Values", "Sources", "Descriptors", "ByPattern", "Count", "Not"}

// simplifications returns the edits that each remove one part of v, the largest parts first.
func simplifications(v reflect.Value) []func() {
	var edits, deeper []func()
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			return simplifications(v.Elem())
		}
	case reflect.Slice:
		for i := v.Len() - 1; i >= 0; i-- {
			edits = append(edits, func() { v.Set(reflect.AppendSlice(v.Slice(0, i), v.Slice(i+1, v.Len()))) })
			deeper = append(deeper, simplifications(v.Index(i))...)
		}
	case reflect.Struct:
		for i := v.NumField() - 1; i >= 0; i-- {
			field, declared := v.Field(i), v.Type().Field(i)
			isIndivisible := field.Kind() == reflect.Slice && slices.Contains(indivisibleFields, declared.Name)
			if !declared.IsExported() || field.IsZero() || isIndivisible {
				continue
			}
			if (field.Kind() == reflect.Bool && declared.Name != "HasCallback") || slices.Contains(optionalFields, declared.Name) {
				edits = append(edits, field.SetZero)
			}
			if declared.Name == "Count" && field.Kind() == reflect.Int64 && field.Int() > 1 {
				edits = append(edits, func() { field.SetInt(field.Int() / 2) })
			}
			deeper = append(deeper, simplifications(field)...)
		}
	}
	return append(edits, deeper...)
}
