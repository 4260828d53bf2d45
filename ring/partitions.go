//go:build !fewpartitions

package ring

const partitions = 4093
