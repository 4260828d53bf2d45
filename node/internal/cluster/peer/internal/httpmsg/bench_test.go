package httpmsg

import (
	"bufio"
	"bytes"
	"testing"

	"github.com/valyala/fasthttp"
)

func BenchmarkRequestHead(b *testing.B) {
	message := BeginRequest(ClearPrefix+"/batch", nil)
	b.Run("ParseHead", func(b *testing.B) {
		for b.Loop() {
			if _, err := ParseHead(message[:bytes.Index(message, []byte(HeadEnd))]); err != nil {
				b.Fatal(err)
			}
		}
	})
	b.Run("fasthttp", func(b *testing.B) {
		var head fasthttp.RequestHeader
		source := bytes.NewReader(nil)
		buffered := bufio.NewReader(source)
		for b.Loop() {
			source.Reset(message)
			if err := head.Read(buffered); err != nil {
				b.Fatal(err)
			}
		}
	})
}
