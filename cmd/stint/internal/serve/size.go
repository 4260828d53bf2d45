package serve

import (
	"errors"
	"strconv"
	"strings"
)

// parseSize reads a number of bytes, such as 20MB. MB, MiB, M and m are the same: 1024 × 1024.
func parseSize(text string) (int64, error) {
	unit := strings.TrimLeft(text, "0123456789")
	n, err := strconv.ParseInt(text[:len(text)-len(unit)], 10, 32)
	unit = strings.TrimSuffix(strings.TrimSuffix(strings.ToUpper(strings.TrimSpace(unit)), "B"), "I")
	for i, known := range []string{"", "K", "M", "G"} {
		if err == nil && n > 0 && unit == known {
			return n << (10 * i), nil
		}
	}
	return 0, errors.New("want a size, such as 20MB")
}
