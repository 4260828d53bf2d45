//go:build e2e

package chart

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/docs/manual"
)

// A Manifest has the fields of a release that the tests use.
type Manifest struct {
	// Files has the data of "ConfigMap/NAME" and "Secret/NAME", by key. A test adds the objects that
	// an operator would create.
	Files map[string]map[string][]byte

	text string
	set  statefulSet
}

// Module returns the directory of the Go module that renders the chart with Helm's packages.
func Module(t *testing.T) string { return filepath.Join(manual.Root(t), ".ci", "manifests") }

// Render renders an installation of the chart with these values, as `helm install stint` does.
func Render(t *testing.T, values string) *Manifest {
	t.Helper()
	return render(t, values)
}

func render(t *testing.T, values string, flags ...string) *Manifest {
	t.Helper()
	args := append([]string{"run", ".", "-values", kit.TempFile(t, "values.yaml", values)}, flags...)
	text, err := proc.Go(t.Context(), Module(t), nil, args...)
	if err != nil {
		t.Fatal(err)
	}
	return Parse(t, text)
}

// Token returns a token that the chart has generated.
func (m *Manifest) Token(name string) string {
	return string(m.Files["Secret/stint-token-"+name]["token"])
}

type statefulSet struct {
	Metadata struct{ Name string }
	Spec     struct {
		ServiceName          string
		Replicas             int
		Template             struct{ Spec podSpec }
		VolumeClaimTemplates []struct{ Metadata struct{ Name string } }
	}
}

type podSpec struct {
	TerminationGracePeriodSeconds int
	SecurityContext               User
	Containers                    []containerSpec
	Volumes                       []struct {
		Name      string
		ConfigMap struct{ Name string }
		Secret    struct {
			SecretName  string
			DefaultMode os.FileMode
		}
	}
}

type containerSpec struct {
	Args []string
	Env  []struct {
		Name, Value string
		ValueFrom   struct {
			FieldRef     struct{ FieldPath string }
			SecretKeyRef struct {
				Name, Key string
				Optional  bool
			}
		}
	}
	Ports           []Port
	Resources       struct{ Limits struct{ Memory string } }
	SecurityContext Privileges
	VolumeMounts    []struct {
		Name, MountPath string
		ReadOnly        bool
	}
}

// Parse reads Kubernetes objects in YAML.
func Parse(t *testing.T, text string) *Manifest {
	t.Helper()
	m := &Manifest{text: text, Files: map[string]map[string][]byte{}}
	documents := yaml.NewDecoder(strings.NewReader(text))
	for {
		var doc map[string]any
		if err := documents.Decode(&doc); errors.Is(err, io.EOF) {
			return m
		} else if err != nil {
			t.Fatal(err)
		}
		name := fmt.Sprint(doc["kind"], "/", doc["metadata"].(map[string]any)["name"])
		files := map[string][]byte{}
		switch doc["kind"] {
		case "StatefulSet":
			convert(t, doc, &m.set)
		case "Secret":
			convert(t, doc["data"], &files)
			m.Files[name] = files
		case "ConfigMap":
			for key, value := range doc["data"].(map[string]any) {
				files[key] = []byte(value.(string))
			}
			m.Files[name] = files
		}
	}
}

// convert goes through JSON, which matches field names in any case and decodes base64.
func convert(t *testing.T, from, to any) {
	t.Helper()
	text, err := json.Marshal(from)
	if err := errors.Join(err, json.Unmarshal(text, to)); err != nil {
		t.Fatal(err)
	}
}
