package client

import "strings"

// A refund with a receipt gets an ID, so that it can be retried. A node of release 0.6.0 rejects the pair, and
// refunds nothing. The check is then sent again with only one of the two.

// pairRejection is part of the error of such a node.
const pairRejection = "receipt and id are mutually exclusive"

// A fieldSpan is the position of a field within its encoded check. The zero value is no field.
type fieldSpan struct{ from, to uint16 }

// refundFields describes a refund that has both a receipt and an ID.
type refundFields struct {
	receipt     fieldSpan
	generatedID fieldSpan // zero if the ID is the caller's
	omitted     fieldSpan // one of the two, after a node has rejected the pair
}

// addReceipt appends the receipt to the call's last check, and an ID unless it has one.
func (k *call) addReceipt(c *Client, receipt Receipt) {
	item := &k.items[len(k.items)-1]
	appended := func(buf []byte) fieldSpan {
		span := fieldSpan{uint16(item.to - item.from), uint16(len(buf) - item.from)}
		k.buf = buf
		item.to = len(buf)
		return span
	}
	item.refund.receipt = appended(appendReceipt(k.buf, item.from, receipt))
	if !item.idempotent {
		job := jobOf{numericID: c.nextID()}
		item.refund.generatedID = appended(job.append(k.buf, item.from))
		item.idempotent = true
	}
}

// splitPairs leaves each refund with either its receipt or its ID, if a node has rejected the call for having both.
// It reports whether the call has changed. The ID stays if it may be all that prevents a second refund.
func (k *call) splitPairs(problem string) (hasChanged bool) {
	if !strings.Contains(problem, pairRejection) {
		return false
	}
	mayBeDecided := k.retried || k.parent != nil
	for i := range k.items {
		item := &k.items[i]
		switch fields := &item.refund; {
		case fields.receipt == fieldSpan{}, fields.omitted != fieldSpan{}:
			continue
		case fields.generatedID == fieldSpan{}, mayBeDecided:
			fields.omitted = fields.receipt
		default:
			fields.omitted = fields.generatedID
			item.idempotent = false
		}
		hasChanged = true
	}
	k.omitsFields = k.omitsFields || hasChanged
	return hasChanged
}

// appendChecks appends the encoded checks of a call, without their omitted fields.
func (k *call) appendChecks(b []byte) []byte {
	if !k.omitsFields {
		return append(b, k.buf...)
	}
	for i := range k.items {
		item := &k.items[i]
		check, omitted := k.buf[item.from:item.to], item.refund.omitted
		mapStart := len(b)
		b = append(b, check[:omitted.from]...)
		b = append(b, check[omitted.to:]...)
		if omitted != (fieldSpan{}) {
			b[mapStart]-- // see appendField
		}
	}
	return b
}
