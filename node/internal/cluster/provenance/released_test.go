package provenance

// This file has the verdicts of release 0.10.0, whose nodes this one must agree with.

func releasedMeet(n, other Node) Verdict {
	switch own := releasedJudge(n, other); {
	case own != Belongs:
		return own
	case releasedJudge(other, n) != Belongs:
		return Pending
	}
	return Belongs
}

func releasedJudge(n, other Node) Verdict {
	wouldOverrule := n.HasEdits || (n.UsesHashKey && other.UsesHashKey && n.HashKey != other.HashKey)
	switch {
	case !n.IsNewcomer(), n.Origin == other.Origin, n.Origin == other.HashKey:
		return Belongs
	case !other.hasData() && other.IsEstablished && other.HashKey != n.HashKey:
		return Prevails
	case !other.hasData(), releasedOutweighs(n, other) && other.mayBeTrial():
		return Belongs
	case releasedOutweighs(n, other):
		return Prevails
	case n.mayBeTrial() && (releasedOutweighs(other, n) || other.isInPlace()):
		return Foreign
	case n.WasMeantToJoin && other.IsNewcomer() && (other.mayBeTrial() || releasedOutweighs(other, n)):
		return Belongs
	case wouldOverrule && releasedGivesWay(n, other):
		return Yields
	}
	return Belongs
}

func releasedOutweighs(n, other Node) bool {
	isLater := other.Cluster != 0 && n.Origin > other.Cluster
	hasTenTimes := !isLater && int(n.Service.Checks) > 10*int(other.Service.Checks)
	return other.Service.Tenure == Brief && (n.Service.Tenure == Long || hasTenTimes)
}

func releasedGivesWay(n, other Node) bool {
	switch {
	case n.Cluster != 0:
		return false
	case other.Cluster != 0, !other.IsNewcomer():
		return true
	case n.HasSeeds != other.HasSeeds:
		return n.HasSeeds
	case n.IsServing != other.IsServing:
		return other.IsServing
	}
	return n.Origin > other.Origin
}
