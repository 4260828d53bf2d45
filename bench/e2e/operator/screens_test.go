//go:build e2e

package operator

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
)

// These helpers use a page as a person does: on a screen of some size, and with real input.

var pictures = flag.String("pictures", "", "save a picture of each step of the tests on several screens in this `directory`")

// An opener starts a browser with an empty page.
type opener func(t *testing.T) *browser

func openChromium(t *testing.T) *browser { return openBrowser(t, "about:blank") }

// onEachScreen runs a test at the sizes of a laptop and of a phone.
func onEachScreen(t *testing.T, open opener, test func(*testing.T, *browser)) {
	t.Parallel()
	for name, size := range map[string][2]int{"laptop": {1280, 800}, "phone": {390, 844}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := open(t)
			b.resize(size[0], size[1])
			test(t, b)
		})
	}
}

// expect waits until an expression has a value.
func (b *browser) expect(expression, want string) {
	b.t.Helper()
	kit.Within(b.t, time.Minute, func() error {
		got := b.eval(expression)
		return kit.Unless(got == want, "%s is %q, want %q", expression, got, want)
	})
}

// expectInView waits until the selected elements are on the screen, and nothing covers their middles.
func (b *browser) expectInView(selector string) {
	b.t.Helper()
	b.expect(fmt.Sprintf(`(all => all.length > 0 && all.every(e => {
		const box = e.getBoundingClientRect();
		const isOnScreen = box.top >= 0 && box.left >= 0 && box.bottom <= innerHeight && box.right <= innerWidth;
		return isOnScreen && e.contains(document.elementFromPoint(box.x + box.width / 2, box.y + box.height / 2));
	}))([...document.querySelectorAll(%q)])`, selector), "true")
}

// press clicks the mouse on an element, once or as a double click. The element is pinned meanwhile, because a refresh
// of the page could move it away between the measurement and the click.
func (b *browser) press(selector string, clicks int) {
	b.t.Helper()
	var box struct{ X, Y, Width, Height float64 }
	b.check("press "+selector, json.Unmarshal([]byte(b.eval(fmt.Sprintf(`(e => {
		e.scrollIntoView({block: "nearest"});
		const {x, y} = e.getBoundingClientRect();
		Object.assign(e.style, {position: "fixed", left: x + "px", top: y + "px", zIndex: 1000});
		return JSON.stringify(e.getBoundingClientRect());
	})(document.querySelector(%q))`, selector))), &box))
	defer b.eval(fmt.Sprintf(`document.querySelector(%q).removeAttribute("style")`, selector))
	for i := range clicks {
		for _, kind := range []string{"mousePressed", "mouseReleased"} {
			b.call("Input.dispatchMouseEvent", params{"type": kind, "x": box.X + box.Width/2, "y": box.Y + box.Height/2, "button": "left", "clickCount": i + 1}, nil)
		}
	}
}

// enter types a text into a field, in place of what it has.
func (b *browser) enter(selector, text string) {
	b.t.Helper()
	b.eval(fmt.Sprintf(`(e => (e.value = "", e.focus()))(document.querySelector(%q))`, selector))
	b.call("Input.insertText", params{"text": text}, nil)
}

// inspect checks that nothing scrolls sideways, and saves a picture if -pictures is set.
func (b *browser) inspect(step string) {
	b.t.Helper()
	b.expect(`[...document.querySelectorAll("html, dialog[open], .wide")].filter(e => e.scrollWidth > e.clientWidth).map(e => e.tagName)`, "")
	if *pictures == "" {
		return
	}
	var picture struct{ Data []byte }
	b.call("Page.captureScreenshot", nil, &picture)
	name := strings.ReplaceAll(b.t.Name(), "/", "-") + "-" + step + ".png"
	b.check("write", os.WriteFile(filepath.Join(*pictures, name), picture.Data, 0o644))
}
