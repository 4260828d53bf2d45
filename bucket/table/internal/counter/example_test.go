package counter_test

import (
	"fmt"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table/internal/counter"
)

func Example() {
	limit, _ := bucket.Parse("5/1m")
	e := counter.New(counter.ID{Entry: uint64(limit.Window) << counter.HashBits}, counter.KindFor(&limit))
	start := bucket.Instant(0).Add(time.Hour)
	now := start.Add(20 * time.Second)

	e.Spend(start, &limit, 0, 2)
	e.Spend(now, &limit, 0, 3)
	fmt.Println(e.Used(now, limit.Count), "used; one expires in", e.WaitUntil(now, limit.Count, 1).Sub(now))

	e.Refund(now, start, limit.Count, 2)
	fmt.Println(e.Used(now, limit.Count), "used; one expires in", e.WaitUntil(now, limit.Count, 1).Sub(now))
	// Output:
	// 5 used; one expires in 40s
	// 3 used; one expires in 1m0s
}
