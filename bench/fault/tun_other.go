//go:build !linux

package fault

import (
	"errors"
	"time"
)

func openTun(string) (int, error) { return 0, errors.New("tun devices need Linux") }

func readable([]int, time.Duration) []int { return nil }

func raiseThreadPriority(int) {}
