package control

import (
	"github.com/stint-limiter/stint/node/internal/cluster/hold"
)

var claimMessages = []testMessage{
	{KindClaimRequest, map[string]hold.Message{
		"ask":        &hold.ClaimRequest{PartitionID: 7, Round: 12, Target: holdOf1, InFlight: true, Epoch: 301},
		"scaled ask": &hold.ClaimRequest{PartitionID: 7, Round: 12, Target: holdOf1, Epoch: 301, Scale: 2},
	}, func(r random, p hold.PartitionID) hold.Message {
		return &hold.ClaimRequest{PartitionID: p, Round: r.Uint64(), Target: r.hold(), InFlight: r.bool(), Epoch: r.number(), Scale: hold.Scale(r.IntN(int(hold.MaxScale) + 1))}
	}},
	{KindClaimReply, map[string]hold.Message{
		"answer": &hold.ClaimReply{PartitionID: 4092, Round: 12, Verdict: hold.VerdictPromise, Hold: holdOf1, Floor: 299, Version: versionOf1, Claimer: "node-2", Replica: "node-1"},
	}, func(r random, p hold.PartitionID) hold.Message {
		return &hold.ClaimReply{PartitionID: p, Round: r.Uint64(), Verdict: hold.Verdict(1 + r.IntN(int(hold.VerdictPromise))), Hold: r.hold(), Floor: r.number(),
			Version: r.version(), Claimer: r.name(), Replica: r.name()}
	}},
	{KindNominate, map[string]hold.Message{
		"nominate": &hold.Nominate{PartitionID: 7, Target: holdOf1, PromisedEpoch: 301, Epoch: 302, RoundTrip: 1500000, StaleReplicas: []string{"node-3", "node-1"}},
	}, func(r random, p hold.PartitionID) hold.Message {
		m := &hold.Nominate{PartitionID: p, Target: r.hold(), PromisedEpoch: r.number(), Epoch: r.number(), RoundTrip: r.duration()}
		for range r.IntN(4) {
			m.StaleReplicas = append(m.StaleReplicas, r.name())
		}
		return m
	}},
	{KindRelease, map[string]hold.Message{
		"release": &hold.Release{PartitionID: 7, Epoch: 301},
	}, func(r random, p hold.PartitionID) hold.Message {
		return &hold.Release{PartitionID: p, Epoch: r.number()}
	}},
	{KindProbe, map[string]hold.Message{
		"probe": &hold.Probe{PartitionID: 7, ID: 99, Target: holdOf1, Epoch: 301},
	}, func(r random, p hold.PartitionID) hold.Message {
		return &hold.Probe{PartitionID: p, ID: r.Uint64(), Target: r.hold(), Epoch: r.number()}
	}},
	{KindProbeReply, map[string]hold.Message{
		"probed": &hold.ProbeReply{PartitionID: 7, ID: 99, Decides: true, Claiming: true, Hold: holdOf1},
	}, func(r random, p hold.PartitionID) hold.Message {
		return &hold.ProbeReply{PartitionID: p, ID: r.Uint64(), Decides: r.bool(), Claiming: r.bool(), Hold: r.hold()}
	}},
}
