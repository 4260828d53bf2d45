package pattern

import (
	"maps"
	"slices"
	"strings"
)

// A site often has the script /app.js beside its page /app. But Rails serves /search.css with the handler of /search.
// Only the response tells these apart, so the suffix of an asset is a spelling only on request: see Target.FitAssets.

// assetTypes has the suffixes of static files, each with words of which its media type has one.
var assetTypes = map[string][]string{
	"cjs": scriptTypes, "js": scriptTypes, "mjs": scriptTypes, "css": {"text/css"}, "wasm": {"wasm"},
	"map": {"text/plain"}, "webmanifest": {"manifest", "text/plain"},

	"avif": imageTypes, "bmp": imageTypes, "gif": imageTypes, "ico": imageTypes, "jpeg": imageTypes, "jpg": imageTypes,
	"png": imageTypes, "svg": imageTypes, "webp": imageTypes,

	"eot": fontTypes, "otf": fontTypes, "ttf": fontTypes, "woff": fontTypes, "woff2": fontTypes,

	"mp3": mediaTypes, "mp4": mediaTypes, "ogg": mediaTypes, "wav": mediaTypes, "webm": mediaTypes,
}

var (
	scriptTypes = []string{"javascript", "ecmascript"}
	imageTypes  = []string{"image/"}
	fontTypes   = []string{"font", "opentype"}
	mediaTypes  = []string{"audio/", "video/", "application/ogg"}
)

// AssetSuffixes are those of static files.
var AssetSuffixes = slices.Sorted(maps.Keys(assetTypes))

// assetSuffixOf returns the entry of AssetSuffixes in which a segment ends, or "".
func assetSuffixOf(segment string) string {
	dot := strings.LastIndexByte(segment, '.')
	if dot < 0 {
		return ""
	}
	at := slices.IndexFunc(AssetSuffixes, func(asset string) bool { return equalFold(segment[dot+1:], asset) })
	if at < 0 {
		return ""
	}
	return AssetSuffixes[at]
}

// SourceMap stands for the suffix of /app.js.map. That is JSON, which /search.map must not be.
const SourceMap = "js.map"

// AssetSuffix returns the suffix of a static file in which the path ends, or "".
func (t *Target) AssetSuffix() string {
	if len(t.segs) == 0 {
		return ""
	}
	name := t.segs[len(t.segs)-1]
	suffix := assetSuffixOf(name)
	if suffix == "map" && assetSuffixOf(name[:strings.LastIndexByte(name, '.')]) != "" {
		return SourceMap
	}
	return suffix
}

// FitAssets says whether the suffix of a static file makes a spelling of a GET, like any other suffix.
func (t *Target) FitAssets(fit bool) {
	t.assetsFit = fit
	if t.alias != nil {
		t.alias.assetsFit = fit
	}
}

// IsAsset reports whether a response is the static file that a suffix promises. header returns the values of a header.
func IsAsset(suffix string, header func(name string) []string) bool {
	if len(header("Last-Modified")) > 0 || len(header("Accept-Ranges")) > 0 { // a file server, which may guess the type wrong
		return true
	}
	media, _, _ := strings.Cut(strings.ToLower(strings.Join(header("Content-Type"), ",")), ";")
	switch media = strings.TrimSpace(media); {
	case media == "" || strings.HasSuffix(media, "/octet-stream"): // a file server does not know the suffix
		return len(header("Content-Disposition")) == 0
	case suffix == SourceMap:
		return media == "application/json" || media == "text/plain"
	}
	return slices.ContainsFunc(assetTypes[suffix], func(word string) bool { return strings.Contains(media, word) })
}
