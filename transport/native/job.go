package native

import (
	"errors"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
)

// A check may name the work that it is for, and say what it does with its hits:
//
//	{"key":K,"limits":L,"id":"job-7"}                             counts once, however often it is sent
//	{"key":K,"limits":L,"id":"job-7","hits":812,"charge":true}    spends whatever the limits say
//	{"key":K,"limits":L,"id":"job-7","hits":300,"reserve":true}   spends an estimate, or takes a place
//	{"key":K,"limits":L,"id":"job-7","hits":812,"settle":true}    says the true cost, and ends a place
//	{"key":K,"limits":L,"id":"job-7","renew":true}                keeps a place for longer
//
// Under a limit on different values it names the value: {"key":K,"limits":["5/1h
// distinct"],"value":"ann"}

// jobOps has the operations by their fields.
var jobOps = map[fieldSet]bucket.Op{hasCharge: bucket.Charge, hasReserve: bucket.Reserve, hasSettle: bucket.Settle, hasRenew: bucket.Renew}

var errTwoOps = errors.New("charge, reserve, settle and renew are mutually exclusive; send one of them")

// readJob reads a field of this file.
func readJob(s source, bit fieldSet, check *transport.Check) error {
	if bit == hasID {
		id, err := s.text()
		if err == nil {
			err = transport.ValidID(id)
		}
		check.Job = bucket.NewJobID(id)
		return err
	}
	if bit == hasValue {
		value, err := s.text()
		if err == nil {
			err = transport.ValidValue(value)
		}
		check.Value = bucket.NewJobID(value)
		return err
	}
	is, err := s.boolean()
	if err != nil || !is {
		return err
	}
	if check.Op != bucket.Ask {
		return errTwoOps
	}
	check.Op = jobOps[bit]
	return nil
}

// finishJob fills in what the fields together mean. A settlement without hits says that the
// estimate was right. Renewing spends nothing.
func finishJob(has fieldSet, check *transport.Check) error {
	switch {
	case check.Op == bucket.Ask && check.Job != 0:
		check.Op = bucket.Once
	case check.Op == bucket.Settle && has&hasHits == 0:
		check.Hits = bucket.AsReserved
	case check.Op == bucket.Settle && check.Hits < 0:
		return errors.New("settle does not accept negative hits; hits is the cost of the job")
	case check.Op == bucket.Renew && check.Hits > 0:
		check.Hits = 0
	}
	return nil
}
