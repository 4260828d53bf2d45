package control

import "github.com/stint-limiter/stint/node/internal/cluster/hold"

// The first byte of a heartbeat has its cadence, and a flag that announces more fields.
const (
	paceBits      = 0x03
	selectiveFlag = 0x10
)

func heartbeatFields(f *visitor, x *hold.Heartbeat) {
	first := byte(x.Cadence)
	if x.IsSelective {
		first |= selectiveFlag
	}
	f.bits(&first, paceBits|selectiveFlag)
	if f.mode == reading {
		x.Cadence, x.IsSelective = hold.Cadence(first&paceBits), first&selectiveFlag != 0
		if x.Cadence > hold.CadenceSlow {
			f.fail(errCode)
		}
	}
	f.fixed(&x.HoldsChecksum)
	f.fixed(&x.OverridesChecksum)
	if x.IsSelective {
		f.flag(&x.WantsReply)
		f.duration(&x.BusyFor)
		f.number(&x.SentAt)
	}
}
