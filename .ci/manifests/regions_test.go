package main

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestRegions(t *testing.T) {
	hash := "sha256:" + strings.Repeat("a", 64)
	lines := []string{
		"regions:",
		`  others: { us: "https://us.example.com:7070" }`,
		"  privateCA: true",
		"  service: { enabled: true }",
		"  name: eu",
		"  secretName: external-regions",
		"  tokenHashes: [" + hash + "]",
		"  from: [{ ipBlock: { cidr: 10.20.0.0/16 } }]",
	}
	r := release{values: strings.Join(lines, "\n")}
	m := mustRender(t, r)
	for flag, want := range map[string]string{
		"region": "eu", "regions": "us=https://us.example.com:7070", "region-token-file": "/run/secrets/regions/token",
		"hash-key-file": "/run/secrets/regions/hash-key", "region-ca": "/run/secrets/regions/ca.crt",
	} {
		if got := m.flag(flag); got != want {
			t.Errorf("--%s is %q, want %q", flag, got, want)
		}
	}
	if tokens := string(m.secrets["stint"].Data["tokens"]); !strings.HasSuffix(tokens, "\nregions region "+hash+"\n") {
		t.Errorf("the token file lacks the regions' line:\n%s", tokens)
	}
	for _, want := range []string{"mountPath: /run/secrets/regions", `secretName: "external-regions"`, "cidr: 10.20.0.0/16"} {
		if !strings.Contains(m.text, want) {
			t.Errorf("the objects lack %s", want)
		}
	}
	if m.services["stint-regions"] == nil {
		t.Error("there is no Service stint-regions")
	}
	for i := 4; i < len(lines); i++ {
		value, _, _ := strings.Cut(strings.TrimSpace(lines[i]), ":")
		r.values = strings.Join(slices.Delete(slices.Clone(lines), i, i+1), "\n")
		if _, _, err := r.render(); err == nil || !strings.Contains(err.Error(), "regions."+value) {
			t.Errorf("without regions.%s: %v, want an error that names it", value, err)
		}
	}
}

func TestTheHashKeyDoesNotDependOnOtherRegions(t *testing.T) {
	const named = "regions: { name: eu, secretName: external-regions, tokenHashes: [sha256:%s], %s }"
	for values, hasKey := range map[string]bool{"others: {}": true, `hashKey: false, others: { us: "https://us.example.com:7070" }`: false} {
		m := mustRender(t, release{values: fmt.Sprintf(named, strings.Repeat("a", 64), values)})
		if got := m.flag("hash-key-file"); (got != "") != hasKey || !strings.Contains(m.text, "mountPath: /run/secrets/regions") {
			t.Errorf("with %s, --hash-key-file is %q; want one: %v, and the Secret mounted", values, got, hasKey)
		}
	}
}
